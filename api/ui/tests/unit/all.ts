// All unit tests. `.ci/ui` runs them.
import './across';
import './alerts';
import './errors';
import './figures';
import './hosts';
import './links';
import './logs';
import './metrics';
import './queries';
import './range';
import './spans';
import './subject';
import './suspects';
import './text';
import './trace';
import './treemap';
import './zones';
