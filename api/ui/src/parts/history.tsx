// The past queries of a tenant in one language. Only this browser keeps them.
import { useLayoutEffect, useState } from 'preact/hooks';
import { nowMs } from '../core/clock';
import { readStoredList, writeStored } from '../core/storage';
import { useView } from '../core/view';
import { HISTORY_MAX, type PastQuery, withQuery } from '../model/history';
import { Ago, Text } from './basics';
import { Dialog } from './dialog';
import { Table } from './table';

interface Props {
  language: string;
  /** The page's query, once the node has answered it. */
  answered?: string;
  hrefOf(query: string): string;
}

const read = (key: string) => readStoredList<PastQuery>(key, ({ query }) => typeof query === 'string');

export function QueryHistory({ language, answered, hrefOf }: Props) {
  const key = `trine.history.${language}.${useView().tenant}`;
  const [shown, setShown] = useState<PastQuery[]>();
  useLayoutEffect(() => {
    if (answered) writeStored(key, withQuery(read(key), answered, nowMs()));
  }, [key, answered]);
  const close = () => setShown(undefined);
  const clear = () => {
    writeStored(key, []);
    setShown([]);
  };
  const linked = ({ query }: PastQuery) => (
    <a href={hrefOf(query)} onClick={close}>
      <code>
        <Text value={query} />
      </code>
    </a>
  );
  return (
    <>
      <button type="button" onClick={() => setShown(read(key))}>
        History
      </button>
      {shown && (
        <Dialog title="Query history" onClose={close}>
          <Table
            rows={shown}
            empty="No queries yet."
            columns={[
              { name: 'Query', look: 'wide', cell: linked },
              { name: 'Last run', look: 'number', cell: ({ timeMs }) => <Ago timeMs={timeMs} /> },
            ]}
          />
          <div class="tools">
            <span class="dim grow">This browser keeps the last {HISTORY_MAX} queries of each tenant.</span>
            <button type="button" onClick={clear}>
              Clear
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}
