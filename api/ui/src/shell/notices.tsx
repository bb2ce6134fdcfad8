// Notices above every page: trouble of the node, tenants without data, and partial answers.
import type { Overview } from '../api/overview';
import { here } from '../core/address';
import { shownNotes } from '../core/notes';
import { useStore } from '../core/store';
import { tenantsWithData } from '../core/tenants';
import { useView } from '../core/view';
import { Notice, Notices, Text } from '../parts/basics';
import { isStart } from './choices';

const LISTED_MAX = 20;

interface NodeProps {
  overview: Overview;
  contactError?: string;
  /** Other pages have only a badge in the menu, because their readers can seldom mend the node. */
  showsTroubles: boolean;
}

export function NodeNotices({ overview, contactError, showsTroubles }: NodeProps) {
  if (contactError) return <Notices tone="bad" texts={[`${contactError} The page keeps trying.`]} />;
  if (overview.ready && (overview.troubles.length === 0 || !showsTroubles)) return null;
  return (
    <Notice tone="warn">
      <strong>{overview.ready ? 'This node reports trouble.' : 'This node is not ready.'}</strong>
      {overview.troubles.map((text) => (
        <div key={text}>
          <Text value={text} max={1000} />
        </div>
      ))}
    </Notice>
  );
}

export function TenantNotice({ overview }: { overview: Overview }) {
  const { tenant, path, params } = useView();
  const withData = tenantsWithData(overview);
  const empty = tenant.split('|').filter((name) => !withData.includes(name));
  const isFirstVisit = isStart(path) && !params.has('tenant');
  if (empty.length === 0 || !overview.ready || isFirstVisit) return null;
  return (
    <Notice tone="info">
      <strong>
        The tenant <Text value={empty.join(', ')} /> has no data, or does not exist.
      </strong>{' '}
      {withData.length === 0 ? 'None of your tenants has data yet.' : 'Your tenants with data:'}
      {withData.slice(0, LISTED_MAX).map((name) => (
        <a key={name} class="spaced" href={here({ tenant: name })}>
          <Text value={name} />
        </a>
      ))}
      {withData.length > LISTED_MAX && ` and ${withData.length - LISTED_MAX} more`}
    </Notice>
  );
}

export function PartialNotice() {
  const notes = [...useStore(shownNotes).values()];
  const shards = [...new Set(notes.flatMap((note) => note.shards))].sort((a, b) => a - b);
  const warnings = [...new Set(notes.flatMap((note) => note.warnings))].slice(0, LISTED_MAX);
  if (shards.length === 0) return <Notices tone="warn" texts={warnings} />;
  return (
    <Notice tone="warn">
      <strong>
        Partial answer: {shards.length === 1 ? `shard ${shards[0]} is` : `shards ${shards.join(', ')} are`} missing.
      </strong>{' '}
      The page may show too little.
      {warnings.length > 0 && (
        <details>
          <summary>Reasons</summary>
          {warnings.map((text) => (
            <div key={text}>
              <Text value={text} max={1000} />
            </div>
          ))}
        </details>
      )}
    </Notice>
  );
}
