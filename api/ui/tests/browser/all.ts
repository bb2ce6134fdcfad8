// All browser tests, one after the other. `.ci/browser` runs them.
import { after, before, describe } from 'node:test';
import { accessTests } from './access';
import { alertsTests } from './alerts';
import { badInputTests } from './bad-input';
import { clusterTests } from './cluster';
import { explainTests } from './explain';
import { exploreTests } from './explore';
import { firstMinuteTests } from './first-minute';
import { logsTests } from './logs';
import { metricsTests } from './metrics';
import { onCallTests } from './on-call';
import { operateTests } from './operate';
import { proxiesTests } from './proxies';
import { realAlertsTests } from './real/alerts';
import { realErrorsTests } from './real/errors';
import { realExplainTests } from './real/explain';
import { realHostsTests } from './real/hosts';
import { realLogsTests } from './real/logs';
import { serviceAccountsTests } from './service-accounts';
import { servicesTests } from './services';
import { shellTests } from './shell';
import { signInTests } from './sign-in';
import { closeBrowser } from './support/browser';
import { closeReal, openReal, type Real } from './support/real';
import { openShop, type Shop } from './support/shop';
import { tierTests } from './tier';
import { tracesTests } from './traces';
import { upkeepTests } from './upkeep';
import { usageTests } from './usage';
import { viewsTests } from './views';

function onShop(...tests: ((shop: Shop) => void)[]): void {
  // The tests are declared before the node runs, so they get an object that is filled later.
  const shop = {} as Shop;
  before(async () => void Object.assign(shop, await openShop()));
  after(() => shop.node.kill());
  for (const declare of tests) declare(shop);
}

function onRealData(...tests: ((real: Real) => void)[]): void {
  const real = {} as Real;
  before(async () => void Object.assign(real, await openReal()));
  after(closeReal);
  for (const declare of tests) declare(real);
}

/** This suite alone checks the look of every route, so it needs the tests that open a trace and a saved view. */
function demoTests(): void {
  const pages = [exploreTests, tracesTests, alertsTests, viewsTests];
  const operating = [operateTests, upkeepTests, tierTests];
  // These check the routes that are left, restart the node, and make it ask for tokens.
  const last = [shellTests, badInputTests, accessTests];
  onShop(...pages, ...operating, ...last);
}

const SUITES: Record<string, () => void> = {
  'first-minute': firstMinuteTests,
  signals: () => onShop(servicesTests, metricsTests, logsTests, explainTests, usageTests),
  demo: demoTests,
  'on-call': onCallTests,
  real: () => onRealData(realLogsTests, realErrorsTests, realHostsTests),
  conditions: () => onRealData(realAlertsTests),
  incidents: realExplainTests,
  cluster: clusterTests,
  proxies: proxiesTests,
  'sign-in': signInTests,
  'service-accounts': serviceAccountsTests,
};

describe('the web UI', () => {
  after(closeBrowser);
  for (const name of process.env.TRINE_SUITES?.match(/\S+/g) ?? Object.keys(SUITES)) {
    const declare = SUITES[name];
    if (!declare) throw new Error(`there is no suite ${name}; choose from ${Object.keys(SUITES).join(', ')}`);
    describe(name, declare);
  }
});
