// Controls that change the query of one metric: its function, its split and its filters.
import { useState } from 'preact/hooks';
import { labelNames, labelValues, NAMES_MAX } from '../../api/metrics';
import { go } from '../../core/address';
import { count, cut, visible } from '../../core/format';
import { type Loaded, useLoad } from '../../core/load';
import { metricSelector } from '../../core/quote';
import { AGGREGATES, filtered, isQuantile, QUANTILES, type Recipe, type Show, splitBy } from '../../model/recipe';
import { Notices } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { ActiveFilter } from '../../parts/filters';
import { Paged } from '../../parts/table';
import { SmallGraph } from './small';

interface Props {
  recipe: Recipe;
  labels: string[];
  hrefOf(recipe: Recipe): string;
}

/** Loads the labels that can split or filter the recipe's series. */
export function useLabels(recipe?: Recipe): Loaded<string[]> {
  const selector = recipe && metricSelector(recipe.metric, recipe.matchers);
  const loaded = useLoad([selector], (ask) => labelNames(ask, selector), { skip: !selector });
  const hidden = recipe && isQuantile(recipe) ? ['__name__', 'le'] : ['__name__'];
  return { ...loaded, data: loaded.data?.filter((name) => !hidden.includes(name)) };
}

function Select({
  label,
  value,
  options,
  onChange,
}: {
  label: string;
  value: string;
  options: readonly string[];
  onChange(value: string): void;
}) {
  return (
    <label class="choice">
      <span class="dim">{label}</span>
      <select aria-label={label} value={value} onChange={(event) => onChange(event.currentTarget.value)}>
        {[...new Set([...options, value])].map((option) => (
          <option key={option} value={option}>
            {visible(cut(option, 80)) || '(none)'}
          </option>
        ))}
      </select>
    </label>
  );
}

function FilterDialog({ recipe, labels, hrefOf, onClose }: Props & { onClose(): void }) {
  const [chosen, setChosen] = useState<{ label?: string; value?: string }>({});
  const label = chosen.label ?? (recipe.by || labels[0]) ?? '';
  const selector = metricSelector(recipe.metric, recipe.matchers);
  const { data = [], error, loading } = useLoad([label, selector], (ask) => labelValues(ask, label, selector));
  const value = chosen.value ?? data[0] ?? '';
  const add = (keep: boolean) => {
    go(hrefOf(filtered(recipe, label, value, keep)));
    onClose();
  };
  return (
    <Dialog title="Add filter" onClose={onClose}>
      <Select label="Label" value={label} options={labels} onChange={(name) => setChosen({ label: name })} />
      <Select label="Value" value={value} options={data} onChange={(text) => setChosen({ label, value: text })} />
      <Notices tone="bad" texts={[error?.message]} />
      {data.length >= NAMES_MAX && <p class="dim">The list has the first {count(NAMES_MAX)} values.</p>}
      <div class="tools">
        <button type="button" class="primary" disabled={loading} onClick={() => add(true)}>
          Include
        </button>
        <button type="button" disabled={loading} onClick={() => add(false)}>
          Exclude
        </button>
      </div>
    </Dialog>
  );
}

export function Builder(props: Props & { isHistogram: boolean; onlyFilters: boolean }) {
  const { recipe, labels, hrefOf, isHistogram, onlyFilters } = props;
  const [isAdding, setAdding] = useState(false);
  const without = (matcher: string) =>
    hrefOf({ ...recipe, matchers: recipe.matchers.filter((one) => one !== matcher) });
  return (
    <div class="tools">
      {!onlyFilters && (
        <>
          <Select
            label="Function"
            value={recipe.show}
            options={isHistogram ? QUANTILES : AGGREGATES}
            onChange={(show) => go(hrefOf({ ...recipe, show: show as Show }))}
          />
          <Select
            label="Split by"
            value={recipe.by}
            options={['', ...labels]}
            onChange={(by) => go(hrefOf(splitBy(recipe, by)))}
          />
        </>
      )}
      <button type="button" disabled={labels.length === 0} onClick={() => setAdding(true)}>
        Add filter
      </button>
      {recipe.matchers.map((matcher) => (
        <ActiveFilter key={matcher} text={matcher} href={without(matcher)} />
      ))}
      {isAdding && <FilterDialog {...props} onClose={() => setAdding(false)} />}
    </div>
  );
}

/** One small graph for each label, so that the user sees which label explains a change. */
export function Breakdown({ recipe, labels, hrefOf }: Props) {
  return (
    <div class="small-graphs">
      <Paged items={labels.filter((label) => label !== recipe.by)}>
        {(label) => <SmallGraph key={label} title={`By ${label}`} recipe={splitBy(recipe, label)} hrefOf={hrefOf} />}
      </Paged>
    </div>
  );
}
