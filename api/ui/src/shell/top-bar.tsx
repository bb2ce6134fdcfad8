// The page's title, and the choices that all pages share.
import { useState } from 'preact/hooks';
import type { Overview } from '../api/overview';
import { reload, useView } from '../core/view';
import { SaveDialog } from '../pages/views/save';
import { Icon, Text } from '../parts/basics';
import { Dialog } from '../parts/dialog';
import { Choice } from '../parts/forms';
import { isStart } from './choices';
import { Menu, ZoneButton } from './menu';
import { RangeControl } from './range-control';
import type { Route } from './routes';
import { TenantDialog } from './tenant-dialog';

const REFRESHES = ['5s', '30s', '5m'].map((text): [string, string] => [text, `Every ${text}`]);

export function TopBar({ overview, route }: { overview: Overview; route?: Route }) {
  const { tenant, path } = useView();
  const [dialog, setDialog] = useState<'menu' | 'tenant' | 'save'>();
  const close = () => setDialog(undefined);
  const hasRange = route?.uses.includes('range') ?? false;
  const refreshes: [string, string][] = isStart(path)
    ? [
        ['', 'Live'],
        ['off', 'No refresh'],
      ]
    : [['', 'No refresh']];
  return (
    <header class="top">
      <div class="title">
        <button type="button" class="phone" aria-label="Menu" onClick={() => setDialog('menu')}>
          <Icon path="M2 3.5h12M2 8h12M2 12.5h12" />
        </button>
        <h1>{route?.title ?? 'No such page'}</h1>
        {route?.isView && (
          <button type="button" onClick={() => setDialog('save')}>
            Save view
          </button>
        )}
        {route?.uses.includes('tenant') && (
          <button type="button" class="picker" onClick={() => setDialog('tenant')}>
            <span class="dim">Tenant</span> <Text value={tenant.replaceAll('|', ', ')} max={30} />
          </button>
        )}
      </div>
      {hasRange && <RangeControl />}
      <ZoneButton look="minor" />
      {hasRange && (
        <span class="joined">
          <button type="button" aria-label="Refresh" title="Refresh (r)" onClick={reload}>
            ↻
          </button>
          <Choice parameter="refresh" label="Automatic refresh" options={[...refreshes, ...REFRESHES]} />
        </span>
      )}
      {dialog === 'tenant' && <TenantDialog overview={overview} onClose={close} />}
      {dialog === 'save' && <SaveDialog maySave={overview.access.rules} hasRange={hasRange} onClose={close} />}
      {dialog === 'menu' && (
        <Dialog title="Menu" onClose={close}>
          <Menu overview={overview} route={route} onLeave={close} />
        </Dialog>
      )}
    </header>
  );
}
