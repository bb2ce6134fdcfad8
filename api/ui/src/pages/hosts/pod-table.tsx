// The table of pods.
import type { Unit } from '../../core/format';
import { useView } from '../../core/view';
import { isAlertOfPod, type Pod, type PodFigure } from '../../model/pods';
import { placeParams } from '../../model/readings';
import { Badge, Text, type Tone } from '../../parts/basics';
import { type SortedColumn, SortedTable } from '../../parts/table';
import { type ActiveAlert, FiringBadge } from './active-alerts';
import { Amount, Note, placeText } from './cells';

const TONES: Record<Pod['health'], Tone> = {
  failing: 'bad',
  waiting: 'warn',
  running: 'good',
  finished: 'plain',
  gone: 'plain',
};

export const POD_FIGURES: { name: string; figure: PodFigure; unit: Unit; isMinor?: boolean }[] = [
  { name: 'CPU cores', figure: 'cpu', unit: 'number' },
  { name: 'Memory', figure: 'memory', unit: 'bytes' },
  { name: 'Disk', figure: 'disk', unit: 'bytes', isMinor: true },
  { name: 'Disk I/O', figure: 'diskIo', unit: 'byteRate', isMinor: true },
  { name: 'Network in', figure: 'received', unit: 'byteRate', isMinor: true },
  { name: 'Network out', figure: 'sent', unit: 'byteRate', isMinor: true },
  { name: 'Restarts', figure: 'restarts', unit: 'number' },
];
const LATER: PodFigure[] = ['disk', 'diskIo', 'received', 'sent'];

export const statusOf = ({ status, health }: Pod): string | undefined => (health === 'gone' ? 'Gone' : status);

export function PodStatus({ pod }: { pod: Pod }) {
  const status = statusOf(pod);
  return status ? (
    <Badge tone={TONES[pod.health]}>
      <Text value={status} max={40} />
    </Badge>
  ) : null;
}

interface Props {
  pods: Pod[];
  alerts?: ActiveAlert[];
  isComplete: boolean;
}

export function PodTable({ pods, alerts = [], isComplete }: Props) {
  const { link } = useView();
  const title: SortedColumn<Pod> = {
    name: 'Pod',
    look: 'wide',
    value: ({ name }) => name,
    cell: (pod) => (
      <>
        <span class="row-title">
          <a
            class="strong"
            href={link('ui/pod', { namespace: pod.namespace, pod: pod.name, ...placeParams(pod.place) })}
          >
            <Text value={pod.name} max={80} />
          </a>
          {pod.health !== 'running' && <PodStatus pod={pod} />}
          <FiringBadge alerts={alerts} isOwn={(labels) => isAlertOfPod(pod, labels)} />
        </span>
        <Note
          text={[pod.namespace, pod.node && `on ${pod.node}`, ...placeText(pod.place)].filter(Boolean).join(' · ')}
        />
      </>
    ),
  };
  const figures = POD_FIGURES.map(
    ({ name, figure, unit, isMinor }): SortedColumn<Pod> => ({
      name,
      look: isMinor ? 'number minor' : 'number',
      value: (pod) => pod[figure],
      cell: (pod) =>
        isComplete || !LATER.includes(figure) ? <Amount value={pod[figure]} unit={unit} /> : <span class="dim">…</span>,
    }),
  );
  const empty = isComplete ? 'No pod matches the filter.' : 'Loading…';
  return <SortedTable rows={pods} keyOf={({ key }) => key} columns={[title, ...figures]} empty={empty} />;
}
