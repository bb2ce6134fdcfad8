// The picture of the service graph.
import { useLayoutEffect, useRef } from 'preact/hooks';
import { cut, inUnit, visible } from '../../core/format';
import { total } from '../../core/frame';
import { useView } from '../../core/view';
import { type Edge, layOut, type Place } from '../../model/graph';
import { FAILING_SHARE, type Service } from '../../model/services';

interface Point {
  x: number;
  y: number;
}

const BOX = { width: 164, height: 46 };
const COLUMN_PX = 234;
const ROW_PX = 64;
const MARGIN_PX = 44;
const ARROW_PX = 7;

/** A box has the exact figures of its service. A peer without spans gets an estimate from its edges. */
export function Picture({ edges, services }: { edges: Edge[]; services?: Service[] }) {
  const { places, routes } = layOut(edges);
  const reach = Math.max(...places.map((place) => place.row));
  const pointOf = ({ column, row }: Place): Point => ({
    x: column * COLUMN_PX + 2,
    y: (row + reach) * ROW_PX + ROW_PX / 2,
  });
  const width = Math.max(...places.map((place) => pointOf(place).x)) + BOX.width + MARGIN_PX;
  const callsMax = Math.max(...edges.map((edge) => edge.calls));
  const frame = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => showCause(frame.current), []);
  return (
    <div class="service-graph" ref={frame}>
      <svg width={width} height={(2 * reach + 1) * ROW_PX}>
        <title>Calls between services</title>
        {[...routes].map(([edge, route], index) => (
          <Arrow key={index} edge={edge} points={route.map(pointOf)} weight={edge.calls / callsMax} />
        ))}
        {places.map(
          (place) =>
            place.name !== undefined && (
              <Box
                key={place.name}
                name={place.name}
                point={pointOf(place)}
                services={services}
                incoming={edges.filter((edge) => edge.server === place.name)}
              />
            ),
        )}
      </svg>
    </div>
  );
}

/** Scrolls a picture that is wider than its card to the last failing service, which is nearest to the cause. */
function showCause(frame: HTMLElement | null): void {
  const cause = [...(frame?.querySelectorAll('.node.failing') ?? [])].at(-1);
  if (frame && cause)
    frame.scrollLeft = cause.getBoundingClientRect().right - frame.getBoundingClientRect().right + MARGIN_PX;
}

/** Each point is the middle of the left side of a place. */
function Arrow({ edge, points, weight }: { edge: Edge; points: Point[]; weight: number }) {
  const curves = points.slice(1).map((to, index) => {
    const from = points[index] ?? to;
    const [startX, endX] = [from.x + BOX.width, to.x - ARROW_PX];
    const bend = (COLUMN_PX - BOX.width) / 2;
    return `${index === 0 ? 'M' : 'L'}${startX} ${from.y}C${startX + bend} ${from.y} ${endX - bend} ${to.y} ${endX} ${to.y}`;
  });
  const { x, y } = points.at(-1) ?? { x: 0, y: 0 };
  return (
    <g class={`edge ${edge.failed / edge.calls >= FAILING_SHARE ? 'failing' : ''}`}>
      <path d={curves.join('')} stroke-width={1 + 2 * weight} />
      <polygon points={`${x - ARROW_PX},${y - 4} ${x},${y} ${x - ARROW_PX},${y + 4}`} />
    </g>
  );
}

interface BoxProps {
  name: string;
  point: Point;
  incoming: Edge[];
  services?: Service[];
}

function Box({ name, point: { x, y }, incoming, services }: BoxProps) {
  const { link } = useView();
  const service = services?.find((one) => one.name === name);
  const calls = service?.requestsCount ?? total(incoming.map((edge) => edge.calls));
  const share = service?.errorShare ?? total(incoming.map((edge) => edge.failed)) / (calls || 1);
  const whole = Math.round(calls);
  const figure = `${service?.requestsCount ? '' : '≈ '}${inUnit(whole, 'number')} ${whole === 1 ? 'call' : 'calls'}`;
  const box = (
    <g class={`node ${share >= FAILING_SHARE ? 'failing' : ''}`}>
      <title>{visible(cut(name, 300))}</title>
      <rect x={x} y={y - BOX.height / 2} width={BOX.width} height={BOX.height} rx="8" />
      <text x={x + 10} y={y - 4}>
        {cut(visible(name), 16)}
      </text>
      <text x={x + 10} y={y + 13} class="small">
        {calls > 0 ? figure : 'caller'}
        {share > 0 && `, ${inUnit(share, 'share')} fail`}
      </text>
    </g>
  );
  return services && !service ? box : <a href={link('ui/service', { service: name })}>{box}</a>;
}
