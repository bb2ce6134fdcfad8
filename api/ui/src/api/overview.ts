// State of the node, its clock, and the tenants that the user may see. The page asks for it all the time.
import { ROOT, urlOf } from '../core/address';
import { setClock } from '../core/clock';
import { messageOf } from '../core/format';
import { get, HttpError } from '../core/http';
import { Store, useStore } from '../core/store';
import { isRestricted } from '../core/tenants';
import { useView } from '../core/view';
import type { Overview, SignInOptions, Tenant as TenantFacts } from './documents';

export type { Overview, TenantFacts };

export interface Contact {
  /** The latest answer. It stays while the node does not answer. */
  overview?: Overview;
  error?: string;
  needsToken?: boolean;
  /** The node's words for credentials that are valid, but give no rights. */
  refusal?: string;
}

const EVERY_MS = 2000;
const WAIT_MS_MAX = 30_000;

export const contact = new Store<Contact>({});

async function ask(): Promise<void> {
  try {
    const overview = await get<Overview>({ signal: AbortSignal.timeout(WAIT_MS_MAX) }, 'trine/v1/overview');
    setClock(overview.now_ms);
    contact.set({ overview });
  } catch (error) {
    const status = error instanceof HttpError ? error.status : 0;
    if (status === 401) contact.set({ needsToken: true });
    else if (status === 403) contact.set({ needsToken: true, refusal: messageOf(error) });
    else contact.set({ overview: contact.value.overview, error: messageOf(error) });
  }
}

export function watchOverview(): void {
  const round = async () => {
    const isWanted = !contact.value.needsToken && !(document.hidden && contact.value.overview);
    if (isWanted) await ask();
    setTimeout(round, contact.value.overview?.ready === false ? EVERY_MS / 4 : EVERY_MS);
  };
  // The browser's steady timer may stand still while the computer sleeps.
  document.addEventListener('visibilitychange', () => {
    if (!document.hidden && !contact.value.needsToken) void ask();
  });
  void round();
}

export const useOverview = (): Overview | undefined => useStore(contact).overview;

/** Whether the user may read only a part of the chosen tenants. Rules, silences and usage are then refused. */
export const useRestricted = (): boolean => isRestricted(useOverview(), useView().tenant);

/** Returns the address at which the company's sign-in starts, if there is one. It leads back to this page. */
export async function companySignIn(): Promise<string | undefined> {
  const { public_url: url } = await get<SignInOptions>({}, 'login/options');
  const next = location.href.slice(ROOT.href.length);
  return url ? `${url}/login/start?${new URLSearchParams({ next })}` : undefined;
}

/** Gives the token to the node, which keeps it in a cookie that scripts cannot read. */
export async function signIn(token: string): Promise<void> {
  const body = new URLSearchParams({ token });
  const response = await fetch(urlOf('login'), { method: 'POST', body, redirect: 'manual' });
  if (response.status === 403) throw new Error('This token is not known. It may have expired or been revoked.');
  if (response.status >= 400) throw new Error(`The node answered with status ${response.status}.`);
  await ask();
  if (contact.value.needsToken) throw new Error('The browser did not keep the token. Allow cookies for this address.');
}

export async function signOut(): Promise<void> {
  await fetch(urlOf('logout'), { method: 'POST', redirect: 'manual' });
  location.assign(urlOf(''));
}

export const mayReadAllTenants = ({ access }: Overview): boolean =>
  !access.required || access.admin || (access.read && access.all_tenants);
