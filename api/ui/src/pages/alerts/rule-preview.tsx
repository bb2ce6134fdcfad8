// The graph of a rule that is being written, and the alerts that it would have fired in the page's range.
import { type Backtest, backtest } from '../../api/backtest';
import type { StoredGroup } from '../../api/ruler';
import { counted, dateTime, seconds } from '../../core/format';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { expressionOf, longWindowIn } from '../../model/condition';
import { type Draft, faultOf, ruleOf } from '../../model/rule-draft';
import { Card, Notices, Result, Text } from '../../parts/basics';
import { Table } from '../../parts/table';
import { AlertLabels } from './alert-parts';
import { RuleGraph } from './rule-graph';
import { useDebounced } from './use-debounced';

export function RulePreview({ draft: typed, group }: { draft: Draft; group?: StoredGroup }) {
  const { tenant } = useView();
  // A node runs only two backtests at a time. Names and annotations change no result, so typing them starts none.
  const draft = useDebounced<Draft>({ ...typed, name: 'preview', summary: '', runbook: '', annotations: [] });
  const expression = expressionOf(typed);
  const longWindow = draft.isAlert && longWindowIn(draft.query);
  const fault = faultOf(draft);
  const tried = { ...group, name: 'preview', interval: draft.interval, rules: [ruleOf(draft)] };
  const loaded = useLoad([tried], (ask) => backtest(ask, draft.signal, tried), {
    skip: !draft.isAlert || fault !== undefined,
    everyMs: 0,
  });
  return (
    <Card title="Preview">
      {expression && (
        <pre class="rule-expression">
          <Text value={expression} max={4000} />
        </pre>
      )}
      {longWindow && (
        <Notices
          tone="warn"
          texts={[
            `The query has a window of ${longWindow}, so the alert may start and end late. A window of 5m reacts sooner.`,
          ]}
        />
      )}
      <RuleGraph tenant={tenant} condition={draft} />
      {!draft.isAlert && <Notices tone="info" texts={[fault]} />}
      <Result of={loaded}>{(result) => <Episodes {...result} />}</Result>
    </Card>
  );
}

function Episodes({ episodes, failures, error, endMs }: Backtest) {
  const { utc } = useView();
  const fired = episodes.flatMap(({ labels, fired_ms: firedMs, ended_ms: endedMs }) =>
    firedMs === null ? [] : [{ labels: Object.fromEntries(labels), firedMs, endedMs }],
  );
  const pending = episodes.length - fired.length;
  return (
    <>
      <Notices tone="bad" texts={[error && `${counted(failures, 'evaluation')} failed: ${error}`]} />
      <p role="status">
        <strong>
          In this range, the rule would{' '}
          {fired.length > 0 ? `have fired ${counted(fired.length, 'time')}` : 'not have fired'}.
        </strong>
        {pending > 0 && ` ${counted(pending, 'alert')} would only have been pending.`}
        {episodes.length === 0 && ' The preview evaluates once per interval, so it can miss the newest data.'}
      </p>
      {fired.length > 0 && (
        <Table
          rows={fired.toReversed()}
          first={8}
          columns={[
            { name: 'Fired', cell: ({ firedMs }) => dateTime(firedMs, utc) },
            {
              name: 'Duration',
              cell: ({ firedMs, endedMs }) =>
                `${seconds(Math.round(((endedMs ?? endMs) - firedMs) / 1000))}${endedMs ? '' : ', ongoing'}`,
            },
            { name: 'Labels', look: 'wide', cell: ({ labels }) => <AlertLabels labels={labels} /> },
          ]}
        />
      )}
    </>
  );
}
