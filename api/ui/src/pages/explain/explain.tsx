// Explain: the differences between a range and its baseline, for a service, an alert or a query.
import '../../styles/explain.css';
import { Fragment } from 'preact';
import { type Explanation, explain } from '../../api/explain';
import { here } from '../../core/address';
import { counted, dateTime } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { parseDurationMs, textOf } from '../../core/range';
import { useView } from '../../core/view';
import { isSinceAlert, kindsIn, type Subject } from '../../model/subject';
import { Card, Empty, Notice, Notices, Result, Text } from '../../parts/basics';
import { FindingView } from './finding';
import { SubjectForm } from './subject-form';
import { SuspectCard, VerdictCard } from './suspects';

export function ExplainPage() {
  const { path, params } = useView();
  const kinds = kindsIn(params);
  const subject: Subject = { label: params.getAll('label') };
  for (const kind of kinds) subject[kind] = params.get(kind) ?? '';
  const sinceAlert = isSinceAlert(path, params);
  const offset = params.get('baseline');
  const load = (ask: Ask) => {
    if (sinceAlert) return explain(ask, subject);
    if (!offset) return explain(ask, subject, ask.range);
    const offsetMs = parseDurationMs(offset);
    if (!offsetMs) throw new Error('The parameter “baseline” is not a duration. Use 1d for the day before.');
    const { startMs, endMs } = ask.range;
    return explain(ask, subject, ask.range, { startMs: startMs - offsetMs, endMs: endMs - offsetMs });
  };
  const loaded = useLoad([subject, sinceAlert, offset], load, { skip: kinds.length === 0 });
  return (
    <>
      <SubjectForm answer={loaded} />
      {kinds.length === 0 && (
        <Empty>
          Explain says what changed against the time before, and names the services that may have caused it. Choose a
          subject above, or drag over any graph.
        </Empty>
      )}
      <Result of={loaded}>{(answer) => <Answer answer={answer} />}</Result>
    </>
  );
}

function Answer({ answer }: { answer: Explanation }) {
  const { utc } = useView();
  const { findings, suspects = [], signals, services, unfinished } = answer;
  const range = { startMs: answer.start_ms, endMs: answer.end_ms };
  const period = (startMs: number, endMs: number) => {
    const [start, end] = [dateTime(startMs, utc), dateTime(endMs, utc)];
    return <strong>{`${start} to ${end.replace(start.slice(0, 11), '')}`}</strong>;
  };
  return (
    <>
      <p class="dim">
        Compared {period(range.startMs, range.endMs)} with {period(answer.baseline_start_ms, answer.baseline_end_ms)}
        {signals.length > 0 && (
          <Text
            value={`: ${[signals, services]
              .map((names) => names.join(', '))
              .filter(Boolean)
              .join(' of ')}`}
          />
        )}
        . <a href={here({ ...textOf(range) })}>Link with fixed times</a>
      </p>
      <Notices
        tone="warn"
        texts={unfinished.map(({ probe, reason }) => `The probe “${probe}” did not finish: ${reason}`)}
      />
      {signals.length > 0 && <VerdictCard answer={answer} range={range} />}
      {findings.map((finding, index) => {
        const place = suspects.findIndex(({ evidence }) => evidence[0] === index);
        const suspect = suspects[place];
        return (
          <Fragment key={index}>
            {suspect && <SuspectCard suspect={suspect} number={place + 1} range={range} />}
            <Card label={`Finding ${index + 1}`}>
              <FindingView finding={finding} range={range} />
            </Card>
          </Fragment>
        );
      })}
      {findings.length > 0 ? (
        <p class="dim">
          These are differences, not causes.
          {answer.left_out > 0 && ` ${counted(answer.left_out, 'weaker finding is', 'weaker findings are')} left out.`}
        </p>
      ) : (
        <NoFindings answer={answer} />
      )}
    </>
  );
}

function NoFindings({ answer }: { answer: Explanation }) {
  if (!answer.isComplete)
    return <Notice tone="warn">Nothing stands out in the data that was read, but the answer is incomplete.</Notice>;
  if (answer.signals.length === 0)
    return <Notice tone="warn">The subject has no data. Check its spelling, the tenant and the time range.</Notice>;
  if (answer.verdict && answer.verdict.state !== 'unchanged') return <p class="dim">Explain has found no suspect.</p>;
  return (
    <Card title="Nothing stands out">
      <p class="dim">If you see a change in a graph, choose a range that begins with it.</p>
    </Card>
  );
}
