// The parts that tokens and grants share: scopes, tenants and selectors.
import { Text } from '../../parts/basics';
import { Field } from '../../parts/forms';

export interface Rights {
  scopes: string[];
  tenants: string[];
  only?: string[];
}

const SCOPES = ['read', 'ingest', 'rules', 'write', 'delete', 'admin'];

export const linesOf = (text: string): string[] => text.split('\n').flatMap((line) => line.trim() || []);

/** Reads the fields of {@link RightsFields}. Nodes of 0.3.0 refuse `only`, so it is left out if it is empty. */
export function rightsOf(field: (name: string) => string): Rights {
  const list = (name: string) => field(name).match(/[^\s,]+/g) ?? [];
  const only = linesOf(field('only'));
  return { scopes: list('scope'), tenants: list('tenants'), only: only.length > 0 ? only : undefined };
}

export function RightsFields() {
  return (
    <>
      <Field label="Tenants">
        <input name="tenants" placeholder="team-a, shop-*" />
      </Field>
      <Field label="Only this data (a selector on each line)">
        <textarea name="only" class="lines" rows={2} placeholder='{namespace="shop"}' />
      </Field>
      {SCOPES.map((scope) => (
        <label key={scope} class="check">
          <input type="checkbox" name="scope" value={scope} />
          {scope}
        </label>
      ))}
    </>
  );
}

export function TenantsCell({ tenants, only = [] }: Rights) {
  return (
    <>
      <code>
        <Text value={tenants.join(', ')} />
      </code>
      {only.length > 0 && (
        <div class="dim">
          only{' '}
          <code>
            <Text value={only.join(' or ')} max={400} />
          </code>
        </div>
      )}
    </>
  );
}
