// Changes of the retention. One that deletes data waits, and can be undone until it applies.
import type { SettingsChange } from '../../api/admin';
import { bytes } from '../../core/format';
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { reload } from '../../core/view';
import { Ago, Card, Notices, Text } from '../../parts/basics';
import { Table } from '../../parts/table';

const isOfRetention = ({ state, settings, tenants = {} }: SettingsChange): boolean =>
  state === 'waiting' ||
  [settings, ...Object.values(tenants)].flatMap(Object.keys).some((key) => key.includes('retention'));

/** Names all values of a change, because an undo takes all of them back. */
function described({ tenant, settings, before, tenants = {} }: SettingsChange): string {
  const own = Object.entries(settings).map(
    ([key, value]) => `${key} of ${tenant ?? 'the cluster'}: ${before[key] ?? 'default'} → ${value}`,
  );
  const others = Object.entries(tenants).flatMap(([name, values]) =>
    Object.entries(values).map(([key, value]) => `${key} of ${name}: ${value}`),
  );
  return [...own, ...others].join(', ');
}

function Effect({ change }: { change: SettingsChange }) {
  const { state, in_force_unix_ms: timeMs, frees_bytes: freed, not_counted: silent = [] } = change;
  if (state === 'undone') return <>Undone</>;
  if (state === 'in_force')
    return (
      <>
        Applied <Ago timeMs={timeMs} />
      </>
    );
  return (
    <>
      Deletes data <Ago timeMs={timeMs} />, and frees about <strong class="nowrap">{bytes(freed)}</strong>.
      {silent.length > 0 && <Text value={` This leaves out nodes that did not answer: ${silent.join(', ')}.`} />}
    </>
  );
}

export function RetentionChanges({ title, changes }: { title: string; changes: SettingsChange[] }) {
  const action = useAction();
  const rows = changes.filter(isOfRetention).reverse();
  const undo = ({ id }: SettingsChange) => (
    <button
      type="button"
      disabled={action.busy}
      onClick={() => action.run(() => send('POST', `admin/v1/settings/changes/${id}/undo`).then(reload))}
    >
      Undo
    </button>
  );
  return (
    <>
      <Notices tone="bad" texts={[action.error]} />
      {rows.length > 0 && (
        <Card title={title}>
          <Table
            rows={rows}
            first={20}
            keyOf={({ id }) => String(id)}
            columns={[
              { name: 'Change', cell: (change) => <Text value={described(change)} max={1000} /> },
              { name: 'Effect', cell: (change) => <Effect change={change} /> },
              ...(rows[0]?.state === 'waiting' ? [{ name: 'Action', look: 'number' as const, cell: undo }] : []),
            ]}
          />
        </Card>
      )}
    </>
  );
}
