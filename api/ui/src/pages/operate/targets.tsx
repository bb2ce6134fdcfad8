// Scrape targets of the whole cluster, by job. Those that are down come first.
import { count, seconds } from '../../core/format';
import { grouped } from '../../core/frame';
import { type Ask, getData } from '../../core/http';
import { useLoad } from '../../core/load';
import type { Labels } from '../../core/quote';
import { useParam } from '../../core/view';
import { Ago, Badge, Card, Chips, Empty, Result, Text, type Tone } from '../../parts/basics';
import { Choice, Filter, useFilter } from '../../parts/forms';
import { Paged, Table } from '../../parts/table';

interface Target {
  scrapePool: string;
  scrapeUrl: string;
  labels: Labels;
  health: 'up' | 'down' | 'unknown';
  lastError: string;
  lastScrape: string;
  lastScrapeDuration: number;
  lastScrapeSamples: number;
  owner: string;
  tenant: string;
}

interface Dropped {
  scrapePool: string;
  discoveredLabels: Labels;
  reason: string;
}

interface Targets {
  activeTargets: Target[];
  droppedTargets: Dropped[];
  droppedTargetCounts: Record<string, number> | null;
}

const EVERY_MS = 5000;
const HEALTH: Record<Target['health'], [name: string, tone: Tone, rank: number]> = {
  down: ['down', 'bad', 0],
  unknown: ['not scraped yet', 'plain', 1],
  up: ['up', 'good', 2],
};

export function TargetsPage() {
  const health = useParam('health');
  const scrapePool = useParam('pool');
  const matches = useFilter('search');
  // Kubernetes drops thousands of targets, so they are loaded only on request.
  const state = health === 'dropped' ? 'dropped' : 'active';
  const load = (ask: Ask) => getData<Targets>({ ...ask, tenant: '' }, 'api/v1/targets', { state, scrapePool });
  const loaded = useLoad([state, scrapePool], load, { everyMs: EVERY_MS });
  const isShown = (target: Target) =>
    (!health || target.health === health) &&
    matches(target.scrapePool, target.scrapeUrl, target.lastError, ...Object.values(target.labels));
  const active = ({ activeTargets }: Targets) => {
    if (activeTargets.length === 0)
      return (
        <Empty>
          The cluster scrapes no targets. Its jobs come from <code>prometheus.config_file</code> and{' '}
          <code>prometheus.object</code>.
        </Empty>
      );
    const byHealth = [...activeTargets].sort((a, b) => HEALTH[a.health][2] - HEALTH[b.health][2]);
    const jobs = [...grouped(byHealth, (target) => target.scrapePool)].filter(([, all]) => all.some(isShown));
    if (jobs.length === 0) return <Empty>No target matches.</Empty>;
    return (
      <Paged items={jobs}>
        {([name, all]) => <Job key={name} name={name} all={all} shown={all.filter(isShown)} />}
      </Paged>
    );
  };
  const dropped = ({ droppedTargets, droppedTargetCounts }: Targets) => {
    const shown = droppedTargets.filter((target) =>
      matches(target.scrapePool, target.reason, ...Object.values(target.discoveredLabels)),
    );
    if (shown.length === 0) return <Empty>No dropped target matches.</Empty>;
    const jobs = [...grouped(shown, (target) => target.scrapePool)];
    return (
      <Paged items={jobs}>
        {([name, all]) => (
          <DroppedJob key={name} name={name} shown={all} total={droppedTargetCounts?.[name] ?? all.length} />
        )}
      </Paged>
    );
  };
  return (
    <>
      <div class="tools">
        <Filter parameter="search" label="Filter targets" />
        <Choice
          parameter="health"
          label="State"
          options={[
            ['', 'Active targets'],
            ['down', 'Down'],
            ['up', 'Up'],
            ['dropped', 'Dropped'],
          ]}
        />
      </div>
      <Result of={loaded}>{state === 'dropped' ? dropped : active}</Result>
    </>
  );
}

function Job({ name, all, shown }: { name: string; all: Target[]; shown: Target[] }) {
  const up = all.filter((target) => target.health === 'up').length;
  const content = ({ scrapeUrl, lastError, labels }: Target) => (
    <>
      <div>
        <code>
          <Text value={scrapeUrl} />
        </code>
      </div>
      {lastError && (
        <div class="error-text">
          <Text value={lastError} max={2000} />
        </div>
      )}
      <Chips labels={labels} />
    </>
  );
  return (
    <Card
      label={`Job ${name}`}
      title={<Text value={name} />}
      tools={
        <Badge tone={up === all.length ? 'good' : 'bad'}>
          {up} of {all.length} up
        </Badge>
      }
    >
      <Table
        rows={shown}
        first={50}
        columns={[
          { name: 'State', cell: ({ health }) => <Badge tone={HEALTH[health][1]}>{HEALTH[health][0]}</Badge> },
          { name: 'Target', look: 'wide', cell: content },
          {
            name: 'Tenant',
            look: 'minor',
            cell: (target) => (
              <span class="nowrap">
                <Text value={target.tenant} max={30} />
              </span>
            ),
          },
          {
            name: 'Node',
            cell: (target) => (
              <span class="nowrap">
                <Text value={target.owner || 'no node'} max={30} />
              </span>
            ),
          },
          { name: 'Samples', look: 'number', cell: (target) => count(target.lastScrapeSamples) },
          { name: 'Duration', look: 'number', cell: (target) => seconds(target.lastScrapeDuration) },
          {
            name: 'Last scrape',
            look: 'number minor',
            cell: (target) => <Ago timeMs={Date.parse(target.lastScrape)} />,
          },
        ]}
      />
    </Card>
  );
}

function DroppedJob({ name, shown, total }: { name: string; shown: Dropped[]; total: number }) {
  const content = ({ discoveredLabels: { __address__: address = '', ...labels }, reason }: Dropped) => (
    <>
      <div>
        <code>
          <Text value={address} />
        </code>
      </div>
      <div>
        <Text value={reason} max={1000} />
      </div>
      <details>
        <summary class="dim">Discovered labels</summary>
        <Chips labels={labels} />
      </details>
    </>
  );
  return (
    <Card
      label={`Job ${name}`}
      title={<Text value={name} />}
      tools={<Badge tone="plain">{count(total)} dropped</Badge>}
    >
      <Table rows={shown} first={20} columns={[{ name: 'Target and reason', look: 'wide', cell: content }]} />
    </Card>
  );
}
