// The tenant's scrape targets on Home. They come from the metric `up`, which any token of the tenant can read.
import { mayReadAllTenants, useOverview } from '../../api/overview';
import { read } from '../../api/readings';
import { count, counted } from '../../core/format';
import type { Ask } from '../../core/http';
import { type Labels, metricSelector } from '../../core/quote';
import { useView } from '../../core/view';
import { equalTo, picked, type Reading, TENANT } from '../../model/readings';
import { Badge, Card, Text } from '../../parts/basics';
import { type Column, Table } from '../../parts/table';
import { Note, placeText } from '../hosts/cells';

interface Job {
  labels: Labels;
  up: number;
  down: number;
}

export interface Targets {
  /** Jobs with targets that are down come first. */
  jobs: Job[];
  down: Reading[];
}

/** A target is up if one replica of Prometheus reaches it. */
const UP = 'max without (prometheus_replica, replica, __replica__) (up)';
const DOWN_SHOWN = 5;
const JOBS_SHOWN = 10;

export async function loadTargets(ask: Ask): Promise<Targets> {
  const by = `by (${TENANT}, cluster, job)`;
  const [all, ups] = await Promise.all([read(ask, `count ${by} (${UP})`), read(ask, `count ${by} (${UP} > 0)`)]);
  const keyOf = (labels: Labels) => JSON.stringify([labels.job, labels.cluster, labels[TENANT]]);
  const upCounts = new Map(ups.map(({ labels, value }) => [keyOf(labels), value]));
  const jobs = all.map(({ labels, value }) => {
    const up = upCounts.get(keyOf(labels)) ?? 0;
    return { labels, up, down: value - up };
  });
  jobs.sort((a, b) => b.down - a.down || keyOf(a.labels).localeCompare(keyOf(b.labels)));
  const down = jobs[0]?.down
    ? await read(ask, `sort_by_label(limitk(${DOWN_SHOWN}, ${UP} == 0), "job", "instance")`)
    : [];
  return { jobs, down };
}

const placeOf = (labels: Labels): string[] =>
  placeText(picked(labels, (name) => name === 'cluster' || name === TENANT));

export function DownTargets({ targets: { jobs, down } }: { targets: Targets }) {
  const { link } = useView();
  const overview = useOverview();
  const total = jobs.reduce((sum, job) => sum + job.down, 0);
  if (total === 0) return null;
  const all = link('graph', { 'g0.expr': `${UP} == 0`, 'g0.tab': 'table' });
  return (
    <Card
      label="Targets that are down"
      title={`${counted(total, 'target is', 'targets are')} down`}
      tools={overview && mayReadAllTenants(overview) && <a href={link('targets')}>Reasons on Targets</a>}
    >
      {down.map(({ labels }) => (
        <div class="tools" key={JSON.stringify(labels)}>
          <Badge tone="bad">down</Badge>
          <a class="strong" href={link('graph', { 'g0.expr': metricSelector('up', equalTo(labels)) })}>
            <Text value={labels.instance ?? '(no instance)'} max={120} />
          </a>
          <span class="dim">
            <Text
              value={[labels.job, labels.pod, labels.metrics_path, ...placeOf(labels)].filter(Boolean).join(' · ')}
            />
          </span>
        </div>
      ))}
      {total > down.length && <a href={all}>Show all {count(total)} targets that are down</a>}
    </Card>
  );
}

export function Jobs({ jobs }: { jobs: Job[] }) {
  const { link } = useView();
  const matchersOf = ({ labels }: Job) => equalTo({ job: '', ...labels });
  const targetsLink = (job: Job, condition: string) =>
    link('graph', { 'g0.expr': metricSelector('up', matchersOf(job)) + condition, 'g0.tab': 'table' });
  const columns: Column<Job>[] = [
    {
      name: 'Job',
      look: 'wide',
      cell: (job) => (
        <>
          <a class="strong" href={link('ui/metrics', { filter: matchersOf(job).join(', ') })}>
            <Text value={job.labels.job ?? '(no job)'} max={80} />
          </a>
          <Note text={placeOf(job.labels).join(' · ')} />
        </>
      ),
    },
    {
      name: 'Targets up',
      look: 'number',
      cell: (job) => (job.up > 0 ? <a href={targetsLink(job, ' == 1')}>{count(job.up)}</a> : 0),
    },
    {
      name: 'Targets down',
      look: 'number',
      cell: (job) =>
        job.down > 0 ? (
          <a href={targetsLink(job, ' == 0')}>
            <Badge tone="bad">{count(job.down)}</Badge>
          </a>
        ) : (
          <span class="dim">0</span>
        ),
    },
  ];
  return (
    <Card title="Jobs" tools={<a href={link('graph')}>All metrics</a>}>
      <Table rows={jobs} keyOf={({ labels }) => JSON.stringify(labels)} columns={columns} first={JOBS_SHOWN} />
    </Card>
  );
}
