// Tokens, grants, and the requests that were refused for lack of them.
import { useState } from 'preact/hooks';
import { type Access, type Token, useAdmin } from '../../api/admin';
import { count } from '../../core/format';
import { send } from '../../core/http';
import { type Loaded, useAction } from '../../core/load';
import { reload } from '../../core/view';
import { Ago, Badge, Card, Copyable, Notice, Notices, Result, Text } from '../../parts/basics';
import { Confirm, Field, onFields } from '../../parts/forms';
import { Table } from '../../parts/table';
import { ClusterNotice } from './cluster';
import { Grants } from './grants';
import { RightsFields, rightsOf, TenantsCell } from './rights';

interface Secret {
  name: string;
  token: string;
}

const PATH = 'admin/v1/tokens';
const EVERY_MS = 5000;
const DAY_S = 86_400;
const MODES: Record<string, string> = {
  off: 'Requests need no token.',
  observe: 'Requests need no token yet. The list shows those that would be refused.',
  required: 'Every request needs a token.',
};

export function TokensPage() {
  const tokens = useAdmin<Token[]>('tokens', EVERY_MS);
  const access = useAdmin<Access>('access', EVERY_MS);
  const [secret, setSecret] = useState<Secret>();
  const action = useAction();
  const pathOf = ({ name }: Token) => `${PATH}/${encodeURIComponent(name)}`;
  const make = (path: string, request: object) =>
    action.run(() => send<Secret>('POST', path, request).then(setSecret).then(reload));
  const tools = (token: Token) => (
    <span class="tools small nowrap">
      <Confirm
        name="Rotate"
        question="The old value expires in a day."
        onConfirm={() => make(`${pathOf(token)}/rotate`, {})}
      />
      <Confirm
        name="Revoke"
        question="Its clients are refused at once."
        onConfirm={() => action.run(() => send('DELETE', pathOf(token)).then(reload))}
      />
    </span>
  );
  return (
    <>
      <ClusterNotice />
      <Notices tone="bad" texts={[action.error]} />
      {secret && (
        <Notice tone="good">
          <strong>
            Copy the value of the token <Text value={secret.name} /> now.
          </strong>{' '}
          No node can show it again.
          <Copyable text={secret.token} />
        </Notice>
      )}
      <Card title="Tokens">
        <Result of={tokens}>
          {(found) => (
            <Table
              rows={found}
              keyOf={(token) => token.name}
              empty="The cluster has no tokens."
              columns={[
                {
                  name: 'Name',
                  cell: (token) => (
                    <strong class="nowrap">
                      <Text value={token.name} max={40} />
                    </strong>
                  ),
                },
                {
                  name: 'Scopes',
                  cell: (token) => (
                    <span class="nowrap">
                      {token.scopes.join(', ')} {token.strict && <Badge tone="info">strict</Badge>}
                    </span>
                  ),
                },
                { name: 'Tenants', look: 'wide', cell: (token) => <TenantsCell {...token} /> },
                {
                  name: 'Last use',
                  look: 'number minor',
                  cell: (token) => (
                    <Ago timeMs={Math.max(0, ...token.values.map((value) => value.last_used_unix_ms ?? 0))} />
                  ),
                },
                { name: 'Expires', look: 'number minor', cell: (token) => <Ago timeMs={token.expires_unix_ms} /> },
                { name: 'Actions', look: 'number', cell: tools },
              ]}
            />
          )}
        </Result>
      </Card>
      <NewToken busy={action.busy} onCreate={(request) => make(PATH, request)} />
      <Grants issuers={access.data?.issuers ?? []} />
      <AccessCard loaded={access} />
    </>
  );
}

function NewToken({ busy, onCreate }: { busy: boolean; onCreate(request: object): void }) {
  const create = onFields((field) => {
    onCreate({
      ...rightsOf(field),
      name: field('name'),
      expires_s: Number(field('days')) * DAY_S || undefined,
      strict: field('strict') ? true : undefined,
    });
  });
  return (
    <Card title="New token">
      <form class="form" onSubmit={create}>
        <Field label="Name">
          <input name="name" required placeholder="grafana" />
        </Field>
        <Field label="Days until it expires">
          <input name="days" type="number" min="1" placeholder="never" />
        </Field>
        <RightsFields />
        <label class="check">
          <input type="checkbox" name="strict" />
          no partial answers
        </label>
        <button type="submit" class="primary" disabled={busy}>
          Create
        </button>
      </form>
    </Card>
  );
}

function AccessCard({ loaded }: { loaded: Loaded<Access> }) {
  const mode = loaded.data?.mode;
  return (
    <Card
      title="Access"
      tools={mode && <Badge tone={mode === 'required' ? 'good' : 'warn'}>access.mode = {mode}</Badge>}
    >
      <Result of={loaded}>
        {({ refused, weak_points: weakPoints }) => (
          <>
            <p class="dim">
              {MODES[mode ?? '']} The command <code>trine admin settings set access.mode=…</code> changes this.
            </p>
            <Notices tone="warn" texts={weakPoints} />
            <Table
              rows={refused}
              first={20}
              empty="No request was refused."
              columns={[
                {
                  name: 'Refused request',
                  look: 'wide',
                  cell: (row) => (
                    <>
                      <code>
                        <Text value={row.path} />
                      </code>
                      <div class="dim">
                        <Text value={row.reason} />
                      </div>
                    </>
                  ),
                },
                {
                  name: 'Client',
                  look: 'number minor',
                  cell: (row) => <Text value={`${row.client} ${row.from ?? ''}`} max={40} />,
                },
                { name: 'Tenant', look: 'number minor', cell: (row) => <Text value={row.tenant} max={30} /> },
                { name: 'Count', look: 'number', cell: (row) => count(row.count) },
                { name: 'Latest', look: 'number', cell: (row) => <Ago timeMs={row.last_unix_ms} /> },
              ]}
            />
          </>
        )}
      </Result>
    </Card>
  );
}
