// All unit tests. `.ci/ui` runs them.
import './figures';
import './links';
import './queries';
import './range';
import './text';
import './trace';
