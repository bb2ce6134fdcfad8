// Home: the tenant's data, or the cluster's own figures until other data arrive.
import { useState } from 'preact/hooks';
import { type Overview, useOverview } from '../../api/overview';
import { here } from '../../core/address';
import { isUsers, tenantsWithData } from '../../core/tenants';
import { useView } from '../../core/view';
import { ALL_STREAMS } from '../../model/logql';
import { Notice, Text } from '../../parts/basics';
import { FiringAlerts } from '../alerts/firing';
import { LatestLines } from '../logs/latest';
import { Contents } from './contents';
import { OwnFigures } from './own-figures';
import { OtherRefusals, Refusals } from './refusals';
import { SendData } from './send-data';

export function StartPage() {
  const overview = useOverview();
  return overview ? <Start overview={overview} /> : null;
}

function Start({ overview }: { overview: Overview }) {
  const { tenant, params } = useView();
  const chosen = overview.tenants.filter(({ name }) => tenant.split('|').includes(name));
  const has = (kind: 'samples' | 'lines' | 'spans') => chosen.some((facts) => facts.restricted || facts[kind] > 0);
  const isOwn = tenant === overview.own_tenant;
  const hasData = !isOwn && (has('samples') || has('lines') || has('spans'));
  const showsSending = !hasData || params.has('send');
  const users = tenantsWithData(overview).filter((name) => isUsers(overview, name));
  // A node that starts knows no tenant yet, so only a ready one can tell old data from new ones.
  const [usersBefore, setUsersBefore] = useState(overview.ready ? users : undefined);
  if (!usersBefore && overview.ready) setUsersBefore(users);
  const arrived = usersBefore && users.find((name) => !usersBefore.includes(name));
  return (
    <>
      {arrived && (
        <Notice tone="good">
          <strong>
            First data has arrived in the tenant <Text value={arrived} />.
          </strong>
          {arrived !== tenant && (
            <a class="spaced" href={here({ tenant: arrived })}>
              Show it
            </a>
          )}
        </Notice>
      )}
      {isOwn && (
        <Notice tone="info">
          <strong>These are the cluster's own figures.</strong>{' '}
          {users.length === 0
            ? 'Send your first data. This page updates automatically.'
            : 'Choose another tenant to see your data.'}
        </Notice>
      )}
      <Refusals chosen={chosen} />
      <div class="start-bar">
        <OtherRefusals tenants={overview.tenants} />
        {hasData && (
          <a href={here({ send: showsSending ? '' : 'curl' })} aria-expanded={showsSending}>
            <span aria-hidden="true">{showsSending ? '▾' : '▸'}</span> Send data and addresses
          </a>
        )}
      </div>
      <div class={hasData ? 'start has-data' : 'start'}>
        <div class="stack">
          {overview.ready && !hasData && <FiringAlerts />}
          {isOwn && <OwnFigures />}
          {isOwn && has('lines') && <LatestLines query={ALL_STREAMS} />}
          {hasData && <Contents hasSamples={has('samples')} hasLines={has('lines')} hasSpans={has('spans')} />}
          {!isOwn && !hasData && <Notice tone="info">Waiting for data. This page updates automatically.</Notice>}
        </div>
        {showsSending && <SendData overview={overview} />}
      </div>
    </>
  );
}
