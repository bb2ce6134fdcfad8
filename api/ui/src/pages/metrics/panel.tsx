// One query of PromQL with its controls and its answer. Its parameters begin with a prefix such as `g0.`.
import { useEffect, useMemo } from 'preact/hooks';
import { hasNativeHistograms, queryHeat, queryInstant, queryRange } from '../../api/metrics';
import { useMetadata } from '../../api/query-facts';
import { type Changes, change, here } from '../../core/address';
import type { Frame, Series } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { parseDurationMs } from '../../core/range';
import { submit, useParam, useView } from '../../core/view';
import { bucketsQuery, filtered, isQuantile, queryOf, type Recipe, recipeOf } from '../../model/recipe';
import { unitOfBounds, unitOfQuery } from '../../model/units';
import { Card, Notices, Result, Tabs } from '../../parts/basics';
import { ExplainLink } from '../../parts/explain-link';
import { FilterLinks } from '../../parts/filters';
import { QueryHistory } from '../../parts/history';
import { Partners } from '../../parts/partners';
import { QueryInput } from '../../parts/query';
import { AlertOnQuery } from '../alerts/alert-on-query';
import { Buckets, InstantTable } from './answers';
import { Breakdown, Builder, useLabels } from './builder';
import { Catalog } from './catalog';
import { useExemplars } from './exemplars';
import { SeriesView } from './series';

const POINTS_MAX = 11_000;

/** Reads the step of Prometheus 3 or of Prometheus 2. */
function stepOf(params: URLSearchParams, prefix: string): { stepMs?: number; name: string; fault?: string } {
  const name = params.get(`${prefix}res_step`) ? `${prefix}res_step` : `${prefix}step_input`;
  const text = params.get(name);
  if (!text) return { name };
  const stepMs = parseDurationMs(text) ?? Math.round(Number(text) * 1000);
  return stepMs > 0 && Number.isFinite(stepMs)
    ? { name, stepMs }
    : { name, fault: `The parameter “${name}” is not a duration.` };
}

type Form = 'graph' | 'heatmap' | 'table';

function formOf(tab: string, mode: string): Form {
  if (['1', 'table'].includes(tab)) return 'table';
  return mode === 'heatmap' ? 'heatmap' : 'graph';
}

/** Loads the answer in the form that the address asks for. */
function useAnswer(prefix: string, query: string, recipe?: Recipe) {
  const form = formOf(useParam(`${prefix}tab`), useParam(`${prefix}display_mode`));
  const step = stepOf(useView().params, prefix);
  const loadGraph = async (ask: Ask) => {
    if (step.stepMs && (ask.range.endMs - ask.range.startMs) / step.stepMs > POINTS_MAX) {
      throw new Error(`The parameter “${step.name}” gives more than 11,000 points. Choose a longer step.`);
    }
    return queryRange(ask, query, step.stepMs);
  };
  const only = (wanted: Form) => ({ skip: !query || form !== wanted });
  const heatQuery = recipe && isQuantile(recipe) ? bucketsQuery({ ...recipe, by: '' }) : query;
  const graph = useLoad([query, step.stepMs], loadGraph, only('graph'));
  const table = useLoad([query], (ask) => queryInstant(ask, query), only('table'));
  const heatmap = useLoad([heatQuery], (ask) => queryHeat(ask, heatQuery), only('heatmap'));
  const hasBuckets =
    graph.data && (hasNativeHistograms(graph.data) || graph.data.series.some(({ labels }) => labels.le));
  const isHistogram = Boolean(hasBuckets) || heatQuery !== query || form === 'heatmap';
  return { form, graph, table, heatmap, isHistogram, fault: step.fault };
}

function useLook(prefix: string) {
  const { params } = useView();
  const read = (name: string) => params.get(prefix + name);
  return {
    isStacked: read('display_mode') === 'stacked' || read('stacked') === '1',
    showsExemplars: read('show_exemplars') === '1',
  };
}

function FormChoice({ prefix, form, isHistogram }: { prefix: string; form: Form; isHistogram: boolean }) {
  const { isStacked, showsExemplars } = useLook(prefix);
  const mode = `${prefix}display_mode`;
  const tab = (name: string, id: Form) => ({
    name,
    href: here({
      [`${prefix}tab`]: id === 'table' ? id : 'graph',
      [mode]: id === 'heatmap' ? id : isStacked ? 'stacked' : '',
    }),
    current: id === form,
  });
  const toggle = (name: string, isOn: boolean, changes: Changes) =>
    form === 'graph' && (
      <label class="check">
        <input type="checkbox" checked={isOn} onChange={() => change(changes)} />
        {name}
      </label>
    );
  const tabs = [tab('Graph', 'graph'), ...(isHistogram ? [tab('Heat map', 'heatmap')] : []), tab('Table', 'table')];
  return (
    <div class="bar">
      <Tabs label="Form of the answer" tabs={tabs} />
      {toggle('Stacked', isStacked, { [mode]: isStacked ? '' : 'stacked', [`${prefix}stacked`]: '' })}
      {toggle('Exemplars', showsExemplars, { [`${prefix}show_exemplars`]: showsExemplars ? '' : '1' })}
    </div>
  );
}

const withQuery = (prefix: string, query: string): Changes => ({ [`${prefix}expr`]: query, [`${prefix}series`]: '' });

function Graph({ prefix, query, frame, recipe }: { prefix: string; query: string; frame: Frame; recipe?: Recipe }) {
  const { isStacked, showsExemplars } = useLook(prefix);
  const metadata = useMetadata('metrics', query);
  const { marks, list } = useExemplars(query, prefix, showsExemplars, unitOfBounds(query, metadata));
  const filters = recipe?.by
    ? ({ labels }: Series) => {
        const value = labels[recipe.by] ?? '';
        const hrefOf = (keep: boolean) => here(withQuery(prefix, queryOf(filtered(recipe, recipe.by, value, keep))));
        return <FilterLinks name={recipe.by} value={value} hrefOf={hrefOf} />;
      }
    : undefined;
  const names = Object.keys(frame.series[0]?.labels ?? {});
  const unit = hasNativeHistograms(frame) ? 'number' : unitOfQuery('metrics', query, metadata);
  return (
    <SeriesView
      frame={frame}
      subject={{ promql: query }}
      parameter={`${prefix}series`}
      unit={unit}
      stacked={isStacked}
      marks={marks}
      filters={filters}
    >
      {names.length > 0 && (
        <div class="bar">
          <Partners language="promql" query={query} labels={names} />
        </div>
      )}
      {list}
    </SeriesView>
  );
}

export function Panel({ prefix, isAlone }: { prefix: string; isAlone: boolean }) {
  const { params } = useView();
  const parameter = `${prefix}expr`;
  const query = useParam(parameter);
  const recipe = useMemo(() => recipeOf(query), [query]);
  const { form, isHistogram, fault, ...answers } = useAnswer(prefix, query, recipe);
  const answer = answers[form];
  const labels = useLabels(recipe);
  const hrefOf = (text: string) => here(withQuery(prefix, text));
  const builder = recipe && { recipe, labels: labels.data ?? [], hrefOf: (next: Recipe) => hrefOf(queryOf(next)) };
  const removal = Object.fromEntries(
    [...params.keys()].filter((name) => name.startsWith(prefix)).map((name) => [name, '']),
  );
  // The link to a new query may be far below the graph.
  useEffect(() => {
    if (isAlone) for (const box of document.querySelectorAll('html, main')) box.scrollTo(0, 0);
  }, [query]);
  return (
    <>
      <Card label={`Query ${Number.parseInt(prefix.slice(1), 10) + 1}`}>
        <QueryInput language="PromQL" query={query} answer={answer} onRun={(text) => submit(withQuery(prefix, text))}>
          <QueryHistory language="promql" answered={answer.data && query} hrefOf={hrefOf} />
          {query && <ExplainLink subject={{ promql: query }} />}
          {query && <AlertOnQuery language="promql" query={query} />}
          {(query || prefix !== 'g0.') && (
            <a class="button" href={here(removal)}>
              {prefix === 'g0.' ? 'All metrics' : 'Remove'}
            </a>
          )}
        </QueryInput>
        <Notices tone="bad" texts={[fault, answer.data && labels.error?.message]} />
        {builder && <Builder {...builder} onlyFilters={form === 'heatmap'} isHistogram={isHistogram} />}
        {query && <FormChoice prefix={prefix} form={form} isHistogram={isHistogram} />}
        <Result of={answers.graph} parameter={parameter}>
          {(frame) => <Graph prefix={prefix} query={query} frame={frame} recipe={recipe} />}
        </Result>
        <Result of={answers.heatmap} parameter={parameter}>
          {(heat) => <Buckets heat={heat} query={query} />}
        </Result>
        <Result of={answers.table} parameter={parameter}>
          {(rows) => <InstantTable rows={rows} />}
        </Result>
      </Card>
      {!query && <Catalog hrefOf={hrefOf} />}
      {builder && isAlone && answers.graph.data && recipe.show !== 'raw' && <Breakdown {...builder} />}
    </>
  );
}
