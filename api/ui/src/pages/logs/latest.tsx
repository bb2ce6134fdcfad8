// The latest lines of a query, each a link to its details.
import { queryLines } from '../../api/logs';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { Card, Empty, Result } from '../../parts/basics';
import { LineRow } from './row';

const LINES = 10;

export function LatestLines({ query }: { query: string }) {
  const { link } = useView();
  const lines = useLoad([query], (ask) => queryLines(ask, { query, limit: LINES }));
  return (
    <Card title="Latest logs" tools={<a href={link('ui/logs', { q: query })}>All</a>}>
      <Result of={lines}>
        {(found) =>
          found.length === 0 ? (
            <Empty>No logs in this range.</Empty>
          ) : (
            <div>
              {found.map((line, index) => (
                <a key={index} class="row" href={link('ui/logs', { q: query, line: line.id })}>
                  <LineRow line={line} />
                </a>
              ))}
            </div>
          )
        }
      </Result>
    </Card>
  );
}
