// The attributes in which failed or slow spans differ from the other spans of a search.
import { slowSpans } from '../../api/span-figures';
import { spanMetrics } from '../../api/traces';
import { here } from '../../core/address';
import { counted, inUnit, seconds, visible } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { type ComparedField, comparisonOf, isDuration, isOutcome, type Share } from '../../model/comparison';
import { equals, FAILED, narrowed, piped } from '../../model/traceql';
import { Card, Empty, Meter, Result, Text, type Tone } from '../../parts/basics';
import { Paged } from '../../parts/table';

/** Words for the selected spans and for the others. */
const SIDES = { failed: ['failed', 'good'], slow: ['slow', 'fast'] } as const;
const VALUES_ASKED = 20;
const VALUES_SHOWN = 4;
const DIFFERENCE_MIN = 0.01;

interface Props {
  query: string;
  selection: keyof typeof SIDES;
}

async function load(ask: Ask, { query, selection }: Props) {
  const slow = selection === 'slow' ? await slowSpans(ask, query) : undefined;
  const stage = `compare({ ${slow?.condition ?? FAILED} }, ${VALUES_ASKED})`;
  const { spans, fields } = comparisonOf(await spanMetrics(ask, piped(query, stage)));
  const isNoNews = slow ? isDuration : isOutcome;
  const telling = fields.filter(({ field, difference }) => difference >= DIFFERENCE_MIN && !isNoNews(field));
  return { spans, fields: telling, slow };
}

export function Comparison(props: Props) {
  const loaded = useLoad([props.query, props.selection], (ask) => load(ask, props));
  const [selected, other] = SIDES[props.selection];
  return (
    <Result of={loaded}>
      {({ spans, fields, slow }) => {
        if (spans.selection === 0) return <Empty>The search has no {selected} span in this range.</Empty>;
        if (spans.baseline === 0)
          return <Empty>The search has no {other} span to compare with. Remove a condition from it.</Empty>;
        return (
          <section class="stack" aria-label="Comparison">
            <p>
              <strong>{counted(spans.selection, `${selected} span`)}</strong>
              {slow && ` of ${seconds(slow.minSeconds)} or more`}, compared with{' '}
              <strong>{counted(spans.baseline, `${other} span`)}</strong>.{' '}
              {fields.length > 0
                ? 'The attributes that differ most come first.'
                : 'No attribute differs by 1 % or more.'}
              {!slow && ' Outcomes, such as status codes and error messages, are left out.'}
            </p>
            <div class="compared">
              <Paged items={fields}>{(field) => <FieldCard key={field.field} {...props} {...field} />}</Paged>
            </div>
          </section>
        );
      }}
    </Result>
  );
}

function FieldCard({ query, selection, field, difference, values }: Props & ComparedField) {
  const [selected, other] = SIDES[selection];
  const tools = <span class="dim">differs by {Math.round(difference * 100)} %</span>;
  const traces = (value: string) => here({ tab: 'traceql', q: narrowed(query, equals(field, value)), show: '' });
  return (
    <Card label={visible(field)} title={<Text value={field} max={100} />} tools={tools}>
      <ul>
        {values.slice(0, VALUES_SHOWN).map((one) => (
          <li key={one.value}>
            <a href={traces(one.value)}>
              <Text value={one.value || '(empty)'} max={200} />
            </a>
            <Bar name={selected} tone="bad" {...one.selection} />
            <Bar name={other} tone="info" {...one.baseline} />
          </li>
        ))}
      </ul>
      {values.length > VALUES_SHOWN && <a href={here({ show: 'groups', by: field })}>More values</a>}
    </Card>
  );
}

function Bar({ name, tone, share, isBound }: Share & { name: string; tone: Tone }) {
  return (
    <>
      <span class="dim">{name}</span>
      <Meter share={share} tone={tone} label={`Share of the ${name} spans`} />
      <span class="number">
        {isBound && '≤ '}
        {inUnit(share, 'share')}
      </span>
    </>
  );
}
