// The page's title, and the choices that all pages share.
import { useState } from 'preact/hooks';
import type { Overview } from '../api/overview';
import { change } from '../core/address';
import { reload, useView } from '../core/view';
import { Text } from '../parts/basics';
import { Choice } from '../parts/forms';
import { isStart } from './choices';
import { RangeControl } from './range-control';
import type { Route } from './routes';
import { TenantDialog } from './tenant-dialog';

const REFRESHES = ['5s', '30s', '5m'].map((text): [string, string] => [text, `Every ${text}`]);

export function TopBar({ overview, route }: { overview: Overview; route?: Route }) {
  const { tenant, utc, path } = useView();
  const [choosing, setChoosing] = useState(false);
  const refreshes: [string, string][] = isStart(path)
    ? [
        ['', 'Live'],
        ['off', 'No refresh'],
      ]
    : [['', 'No refresh']];
  return (
    <header class="top">
      <h1>{route?.title ?? 'No such page'}</h1>
      {route?.uses.includes('tenant') && (
        <button type="button" class="picker" onClick={() => setChoosing(true)}>
          <span class="dim">Tenant</span> <Text value={tenant.replaceAll('|', ', ')} max={30} />
        </button>
      )}
      {route?.uses.includes('range') && <RangeControl />}
      <button type="button" title="Switch between UTC and local time" onClick={() => change({ tz: utc ? '' : 'utc' })}>
        {utc ? 'UTC' : 'Local time'}
      </button>
      {route?.uses.includes('range') && (
        <span class="joined">
          <button type="button" aria-label="Refresh" title="Refresh (r)" onClick={reload}>
            ↻
          </button>
          <Choice parameter="refresh" label="Automatic refresh" options={[...refreshes, ...REFRESHES]} />
        </span>
      )}
      {choosing && <TenantDialog overview={overview} onClose={() => setChoosing(false)} />}
    </header>
  );
}
