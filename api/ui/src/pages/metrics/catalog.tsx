// The tenant's metrics as cards with type, help and a preview.
import { listMetrics, NAMES_MAX } from '../../api/metrics';
import { nowMs } from '../../core/clock';
import { count, counted } from '../../core/format';
import { grouped } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { quoted, regexOf } from '../../core/quote';
import { resolve } from '../../core/range';
import { useParam, useView } from '../../core/view';
import { firstRecipe, type Metric, TYPES, windowFor } from '../../model/promql';
import { queryOf } from '../../model/recipe';
import { Empty, Notice, Result } from '../../parts/basics';
import { Choice, Filter } from '../../parts/forms';
import { Paged } from '../../parts/table';
import { Help, SmallGraph } from './small';

const prefixOf = ({ name }: Metric): string => /^.[^_:.]*/s.exec(name)?.[0] ?? '';

/** The node filters the names if they are too many for one answer. */
function useMetrics(words: string[]) {
  const all = useLoad([], (ask) => listMetrics(ask));
  const selector = `{${words.map((word) => `__name__=~${quoted(`(?i).*${regexOf(word)}.*`)}`).join()}}`;
  const skip = !all.data?.isCut || words.length === 0;
  const some = useLoad([selector], (ask: Ask) => listMetrics(ask, selector), { skip });
  return skip ? all : some;
}

export function Catalog({ hrefOf }: { hrefOf(query: string): string }) {
  const window = windowFor(resolve(useView().range, nowMs()));
  const words: string[] = useParam('metric').toLowerCase().match(/\S+/g) ?? [];
  const prefix = useParam('prefix');
  const type = useParam('type');
  const loaded = useMetrics(words);
  const all = loaded.data?.metrics ?? [];
  const found = all
    .filter((metric) => (!prefix || prefixOf(metric) === prefix) && (!type || metric.type === type))
    .filter(({ name, help }) => words.every((word) => `${name} ${help}`.toLowerCase().includes(word)));
  const prefixes = [...grouped(all, prefixOf)].map(([name, { length }]): [string, string] => [
    name,
    `${name} (${length})`,
  ]);
  const card = (metric: Metric) => (
    <SmallGraph
      key={metric.name}
      title={metric.name}
      type={metric.type}
      recipe={firstRecipe(metric, [], window)}
      hrefOf={(recipe) => hrefOf(queryOf(recipe))}
    >
      <Help text={metric.help} />
    </SmallGraph>
  );
  return (
    <>
      <div class="tools">
        <Filter parameter="metric" label="Filter metrics" />
        <Choice parameter="prefix" label="Prefix" options={[['', 'All prefixes'], ...prefixes]} />
        <Choice
          parameter="type"
          label="Type"
          options={[['', 'All types'], ...TYPES.map((name): [string, string] => [name, name])]}
        />
        {loaded.data && <span class="dim">{counted(found.length, 'metric')}</span>}
      </div>
      {loaded.data?.isCut && (
        <Notice tone="info">These are the first {count(NAMES_MAX)} names. Filter by name to find others.</Notice>
      )}
      <Result of={loaded}>
        {() =>
          found.length === 0 ? (
            <Empty>No metric matches in this range.</Empty>
          ) : (
            <div class="small-graphs">
              <Paged items={found}>{card}</Paged>
            </div>
          )
        }
      </Result>
    </>
  );
}
