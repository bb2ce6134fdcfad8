// The verdict, with a picture of the paths from the subject to its suspects, and the head of each suspect's evidence.
import type { Explanation, Plot, Suspect } from '../../api/explain';
import type { Range } from '../../core/range';
import { useView } from '../../core/view';
import { type Branch, pointsOf, treeOf } from '../../model/suspects';
import { Badge, Card, Text } from '../../parts/basics';
import { FindingView } from './finding';

const STATES = {
  changed: ['bad', 'changed'],
  unchanged: ['good', 'no change'],
  unknown: ['warn', 'no verdict'],
} as const;

export function VerdictCard({ answer, range }: { answer: Explanation; range: Range }) {
  const { verdict, suspects = [] } = answer;
  if (!verdict) return null;
  const [tone, word] = STATES[verdict.state];
  const tree = treeOf(suspects.map(({ path }) => path));
  return (
    <Card label="Verdict">
      <div class="verdict stack">
        <h2>
          <Badge tone={tone}>{word}</Badge> <Text value={verdict.text} max={2000} />
        </h2>
        {tree.length > 0 && (
          <figure class="paths" aria-label="Paths from the subject to the suspects">
            <Branches all={tree} answer={answer} isTop />
            <figcaption class="dim">Each small graph shows the baseline in grey, and then the range.</figcaption>
          </figure>
        )}
        {verdict.changes.length > 0 && (
          <details>
            <summary>Graphs and counts of the verdict</summary>
            {verdict.changes.map((change, index) => (
              <FindingView key={index} finding={change} range={range} />
            ))}
          </details>
        )}
      </div>
    </Card>
  );
}

function Branches({ all, answer, isTop = false }: { all: Branch[]; answer: Explanation; isTop?: boolean }) {
  const { link } = useView();
  return (
    <ul>
      {all.map(({ service, suspect: place, below }) => {
        const suspect = answer.suspects?.[place];
        const plots = suspect?.evidence.map((index) => answer.findings[index]?.plot);
        const plot = plots?.find(Boolean) ?? (isTop ? answer.verdict?.changes[0]?.plot : undefined);
        return (
          <li key={service}>
            <div class={`stop ${suspect ? (suspect.weak ? 'doubtful' : 'likely') : ''}`}>
              <a href={link('ui/service', { service })}>
                <Text value={service} />
              </a>
              {suspect && <span>{`Suspect ${place + 1}${suspect.weak ? ', weak' : ''}: ${suspect.reason}`}</span>}
              {plot && <SmallGraph plot={plot} startMs={answer.start_ms} />}
            </div>
            {below.length > 0 && <Branches all={below} answer={answer} />}
          </li>
        );
      })}
    </ul>
  );
}

function SmallGraph({ plot, startMs }: { plot: Plot; startMs: number }) {
  const first = Math.max(0, Math.floor((startMs - plot.start_ms) / plot.step_ms) + 1);
  // The line of the range begins at the last value before it.
  const joint = plot.values.slice(0, first).reduce<number>((last, value, step) => (value === null ? last : step), 0);
  return (
    <>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label={`Before and during: ${plot.title}`}>
        <polyline points={pointsOf(plot.values, 0, first)} />
        <polyline class="during" points={pointsOf(plot.values, joint, plot.values.length)} />
      </svg>
      <small class="dim">
        <Text value={plot.title} />
      </small>
    </>
  );
}

export function SuspectCard({ suspect, number, range }: { suspect: Suspect; number: number; range: Range }) {
  return (
    <section class="suspect stack" aria-label={`Suspect ${number}`}>
      <h2>
        {`Suspect ${number}: `}
        <Text value={suspect.service} /> <span class="dim">{suspect.reason}</span>{' '}
        {suspect.weak && <Badge tone="warn">weak evidence</Badge>}
      </h2>
      {suspect.changes.length > 0 && (
        <Card title="Changed just before">
          <div class="stack">
            {suspect.changes.map((change, index) => (
              <FindingView key={index} finding={change} range={range} />
            ))}
          </div>
        </Card>
      )}
    </section>
  );
}
