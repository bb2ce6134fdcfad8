// Grants for people and service accounts, and the logins of people.
import { type Grant, type Login, useAdmin } from '../../api/admin';
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { reload } from '../../core/view';
import { Ago, Card, Notices, Result, Text } from '../../parts/basics';
import { Confirm, Field, onFields } from '../../parts/forms';
import { Table } from '../../parts/table';
import { linesOf, RightsFields, rightsOf, TenantsCell } from './rights';

const EVERY_MS = 5000;

const pathOf = (table: string, name: string): string => `admin/v1/${table}/${encodeURIComponent(name)}`;

function claimOf(line: string): Grant['claims'][number] {
  const [name = '', ...value] = line.split('=');
  return { name, value: value.join('=') };
}

/** A cluster without issuers and grants shows neither card. */
export function Grants({ issuers }: { issuers: string[] }) {
  const grants = useAdmin<Grant[]>('grants', EVERY_MS);
  const action = useAction();
  if (issuers.length === 0 && !grants.data?.length) return null;
  const remove = ({ name }: Grant) => action.run(() => send('DELETE', pathOf('grants', name)).then(reload));
  const set = onFields((field) => {
    const grant = { ...rightsOf(field), issuer: field('issuer'), claims: linesOf(field('claims')).map(claimOf) };
    action.run(() => send('PUT', pathOf('grants', field('name')), grant).then(reload));
  });
  const claims = (grant: Grant) => (
    <code>
      <Text value={`${grant.issuer}: ${grant.claims.map(({ name, value }) => `${name}=${value}`).join(', ')}`} />
    </code>
  );
  const tools = (grant: Grant) => (
    <span class="tools small nowrap">
      <Confirm name="Remove" question="Its rights end at once." onConfirm={() => remove(grant)} />
    </span>
  );
  return (
    <>
      <Card title="Grants">
        <Result of={grants}>
          {(found) => (
            <Table
              rows={found}
              first={50}
              keyOf={(grant) => grant.name}
              empty="The cluster has no grants, so nobody can sign in with a company account."
              columns={[
                {
                  name: 'Name',
                  cell: (grant) => (
                    <strong>
                      <Text value={grant.name} max={40} />
                    </strong>
                  ),
                },
                { name: 'Issuer and claims', cell: claims },
                { name: 'Scopes', cell: (grant) => grant.scopes.join(', ') },
                { name: 'Tenants', look: 'wide', cell: (grant) => <TenantsCell {...grant} /> },
                { name: 'Actions', look: 'number', cell: tools },
              ]}
            />
          )}
        </Result>
      </Card>
      <Card title="Add or replace a grant">
        <form class="form" onSubmit={set}>
          <Field label="Name">
            <input name="name" required placeholder="shop" />
          </Field>
          <Field label="Issuer">
            <select name="issuer" required>
              {issuers.map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          </Field>
          <Field label="Claims (one on each line)">
            <textarea name="claims" class="lines" rows={2} required placeholder="groups=shop" />
          </Field>
          <RightsFields />
          <button type="submit" class="primary" disabled={action.busy}>
            Save
          </button>
        </form>
        <Notices tone="bad" texts={[action.error]} />
      </Card>
      <Logins />
    </>
  );
}

function Logins() {
  const logins = useAdmin<Login[]>('logins', EVERY_MS);
  const action = useAction();
  const revoke = ({ subject }: Login) => action.run(() => send('DELETE', pathOf('logins', subject)).then(reload));
  const tools = (login: Login) => (
    <span class="tools small nowrap">
      <Confirm name="Revoke" question="All logins of this person end." onConfirm={() => revoke(login)} />
    </span>
  );
  return (
    <Card title="Logins">
      <Notices tone="bad" texts={[action.error]} />
      <Result of={logins}>
        {(found) => (
          <Table
            rows={found}
            first={20}
            empty="Nobody is signed in with a company account."
            columns={[
              { name: 'Person', look: 'wide', cell: (login) => <Text value={login.name} /> },
              { name: 'Issuer', look: 'number minor', cell: (login) => <Text value={login.issuer} max={30} /> },
              { name: 'Signed in', look: 'number minor', cell: (login) => <Ago timeMs={login.made_unix_ms} /> },
              { name: 'Expires', look: 'number', cell: (login) => <Ago timeMs={login.ends_unix_ms} /> },
              { name: 'Actions', look: 'number', cell: tools },
            ]}
          />
        )}
      </Result>
    </Card>
  );
}
