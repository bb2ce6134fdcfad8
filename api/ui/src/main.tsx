// Entry of the bundle.
import 'uplot/dist/uPlot.min.css';
import './styles/base.css';
import './styles/shell.css';
import './styles/parts.css';
import './styles/editor.css';
import './styles/start.css';
import './styles/metrics.css';
import './styles/logs.css';
import './styles/traces.css';
import './styles/usage.css';
import './styles/operate.css';
import { render } from 'preact';
import { watchOverview } from './api/overview';
import { followLinks } from './core/address';
import { App } from './shell/app';
import { restorePreferences } from './shell/preferences';
import { routeOf } from './shell/routes';

restorePreferences();
followLinks((path) => routeOf(path)?.title);
watchOverview();
render(<App />, document.body);
