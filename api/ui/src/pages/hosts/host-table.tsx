// The table of hosts, for their page and for Home.
import { bytes, counted } from '../../core/format';
import { useView } from '../../core/view';
import { type Host, isAlertOfHost, type MeasuredHost, worstHostsFirst } from '../../model/hosts';
import { placeParams } from '../../model/readings';
import { Ago, Badge, Notices, Text } from '../../parts/basics';
import { type SortedColumn, SortedTable, Table } from '../../parts/table';
import { type ActiveAlert, FiringBadge } from './active-alerts';
import { Amount, Note, placeText, Share } from './cells';

const UNNAMED =
  'Some host metrics of OpenTelemetry name no single host, so the values of several hosts may be mixed. ' +
  'Give each sender its own service.instance.id and a service.name, or add host.name to otlp.promote_resource_attributes.';

export function HostState({ host: { state, targets } }: { host: Host }) {
  const seenMs = Math.max(...targets.map((target) => target.seenMs ?? 0));
  const down = targets.find((target) => target.state === 'down');
  if (state === 'up') return down ? <Badge tone="warn">{down.source.name} down</Badge> : null;
  return (
    <>
      <Badge tone={state === 'down' ? 'bad' : 'warn'}>{state === 'down' ? 'down' : 'no data'}</Badge>
      {seenMs > 0 && (
        <span class="dim">
          last sample <Ago timeMs={seenMs} />
        </span>
      )}
    </>
  );
}

export const UnnamedNotice = ({ hosts }: { hosts: Host[] }) => (
  <Notices
    tone="warn"
    texts={[hosts.some(({ targets }) => targets.some(({ mixed }) => mixed)) ? UNNAMED : undefined]}
  />
);

/** Returns the labels and the address that a row shows below the name. */
export function detailsOf({ name, place, targets }: Host): string[] {
  const address = targets.map(({ labels }) => labels.instance).find((instance) => /:\d+$/.test(instance ?? ''));
  return [...placeText(place), ...(address && address !== name && !place.instance ? [address] : [])];
}

export const coresText = ({ cores }: MeasuredHost) => (cores ? `of ${counted(cores, 'core')}` : undefined);
export const memoryText = ({ memoryBytes }: MeasuredHost) => (memoryBytes ? `of ${bytes(memoryBytes)}` : undefined);

function columnsOf(hrefOf: (host: Host) => string, alerts: ActiveAlert[]): SortedColumn<MeasuredHost>[] {
  return [
    {
      name: 'Host',
      look: 'wide',
      value: ({ name }) => name,
      cell: (host) => (
        <>
          <span class="row-title">
            <a class="strong" href={hrefOf(host)}>
              <Text value={host.name} max={80} />
            </a>
            <HostState host={host} />
            <FiringBadge alerts={alerts} isOwn={(labels) => isAlertOfHost(host, labels)} />
          </span>
          <Note text={detailsOf(host).join(' · ')} />
        </>
      ),
    },
    {
      name: 'CPU',
      look: 'number',
      value: ({ cpu }) => cpu,
      cell: (host) => <Share share={host.cpu} label="CPU" note={coresText(host)} />,
    },
    {
      name: 'Memory',
      look: 'number',
      value: ({ memory }) => memory,
      cell: (host) => <Share share={host.memory} label="Memory" note={memoryText(host)} />,
    },
    {
      name: 'Fullest disk',
      look: 'number',
      value: ({ filesystems: [fullest] }) => fullest?.share,
      cell: ({ filesystems: [fullest] }) => <Share share={fullest?.share} label="Disk" note={fullest?.mount} />,
    },
    {
      name: 'Network in',
      look: 'number minor',
      value: ({ received }) => received,
      cell: ({ received }) => <Amount value={received} unit="byteRate" />,
    },
    {
      name: 'Network out',
      look: 'number minor',
      value: ({ sent }) => sent,
      cell: ({ sent }) => <Amount value={sent} unit="byteRate" />,
    },
    {
      name: 'Restarts',
      look: 'number minor',
      value: ({ restarts }) => restarts,
      cell: ({ restarts }) => <Amount value={restarts} unit="number" />,
    },
  ];
}

const BRIEF_COLUMNS = 4;

interface Props {
  hosts: MeasuredHost[];
  alerts?: ActiveAlert[];
  /** Shows only so many hosts, with CPU, memory and disk. */
  brief?: number;
}

export function HostTable({ hosts, alerts = [], brief }: Props) {
  const { link } = useView();
  const columns = columnsOf(({ name, place }) => link('ui/host', { host: name, ...placeParams(place) }), alerts);
  const rows = [...hosts].sort(worstHostsFirst);
  const keyOf = ({ targets: [first] }: Host) => `${first?.source.name}${first?.key}`;
  return brief ? (
    <Table rows={rows.slice(0, brief)} keyOf={keyOf} columns={columns.slice(0, BRIEF_COLUMNS)} />
  ) : (
    <SortedTable rows={rows} keyOf={keyOf} columns={columns} empty="No host matches the filter." />
  );
}
