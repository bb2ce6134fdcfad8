// A card with a small graph. Its query runs only while the card is in sight.
import type { ComponentChildren } from 'preact';
import { hasNativeHistograms, queryRange } from '../../api/metrics';
import { useMetadata } from '../../api/query-facts';
import { cut, visible } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { stepMsOf } from '../../core/range';
import { useParam } from '../../core/view';
import { withShortNames } from '../../model/promql';
import { isQuantile, queryOf, type Recipe } from '../../model/recipe';
import { unitOfQuery } from '../../model/units';
import { Badge, Card, Result, Text } from '../../parts/basics';
import { Chart, Legend } from '../../parts/chart';
import { useInSight } from '../../parts/use-in-sight';

interface Props {
  title: string;
  type?: string;
  recipe: Recipe;
  hrefOf(recipe: Recipe): string;
  children?: ComponentChildren;
}

const POINTS = 120;
const SERIES_MAX = 10;

async function load(ask: Ask, asked: Recipe) {
  const run = async (recipe: Recipe) => {
    const query = recipe.by || recipe.show === 'raw' ? `topk(${SERIES_MAX}, ${queryOf(recipe)})` : queryOf(recipe);
    return { recipe, frame: await queryRange(ask, query, stepMsOf(ask.range, POINTS)) };
  };
  const first = await run(asked);
  // Without metadata, only its samples tell a native histogram from a gauge.
  const { recipe, frame } = hasNativeHistograms(first.frame) ? await run({ ...asked, show: 'p95' }) : first;
  return { recipe, frame: withShortNames(frame, recipe) };
}

export function SmallGraph({ title, type, recipe: asked, hrefOf, children }: Props) {
  const { box, isInSight } = useInSight();
  const atMs = Number(useParam('at')) || undefined;
  const loaded = useLoad([asked], (ask) => load({ ...ask, isPreview: true }, asked), { paused: !isInSight });
  const recipe = loaded.data?.recipe ?? asked;
  const metadata = useMetadata('metrics', loaded.data ? queryOf(recipe) : '');
  return (
    <Card
      label={title}
      title={
        <a href={hrefOf(recipe)}>
          <bdi>
            {visible(cut(title, 120))
              .split(/(?<=_)/)
              .map((word, index) => [word, <wbr key={index} />])}
          </bdi>
        </a>
      }
      tools={
        type && (
          <Badge tone="plain">
            {isQuantile(recipe) ? 'histogram' : type}
            {recipe.by && `, ${recipe.show}`}
          </Badge>
        )
      }
    >
      {children}
      <div class="small-graph" ref={box}>
        <Result of={loaded}>
          {({ frame }) => (
            <>
              <Chart
                frame={frame}
                label={title}
                unit={unitOfQuery('metrics', queryOf(recipe), metadata)}
                subject={{ promql: queryOf(recipe) }}
                atMs={atMs}
                height={130}
              />
              <Legend frame={frame} />
              {frame.series.length >= SERIES_MAX && <p class="dim">The graph has the top {SERIES_MAX} at each time.</p>}
            </>
          )}
        </Result>
      </div>
    </Card>
  );
}

export const Help = ({ text }: { text: string }) =>
  text ? (
    <p class="dim metric-help">
      <Text value={text} max={160} />
    </p>
  ) : null;
