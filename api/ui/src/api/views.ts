// Saved views: named addresses that the cluster keeps for each tenant.
import { urlOf } from '../core/address';
import { get, send } from '../core/http';
import { type Loaded, useLoad } from '../core/load';
import type { View as SavedView, ViewList } from './documents';

export type { SavedView };

const PATH = 'trine/v1/views';
/** Start of the path of the page that opens a view. */
export const OPENER = 'ui/view/';

const pathOf = (id: string): string => `${PATH}/${encodeURIComponent(id)}`;

export const sharedUrl = (tenant: string, id: string): string => urlOf(OPENER + encodeURIComponent(id), { tenant });

export const useSavedViews = (tenant: string): Loaded<ViewList> =>
  useLoad([tenant], ({ signal }) => get({ tenant, signal }, PATH), { everyMs: 0 });

export const useSavedView = (id: string): Loaded<SavedView> =>
  useLoad([id], (ask) => get(ask, pathOf(id)), { everyMs: 0 });

export const saveView = (tenant: string, name: string, address: string): Promise<SavedView> =>
  send('POST', PATH, { name, address }, { tenant });

export const deleteView = (tenant: string, id: string): Promise<unknown> =>
  send('DELETE', pathOf(id), undefined, { tenant });
