// TraceQL queries of the search form.
import { attribute, masked, quoted } from '../core/quote';

/** Fields of the form, which are parameters of the address, too. */
export const FORM_FIELDS = ['service', 'name', 'status', 'min', 'max', 'key', 'value'] as const;
export type SearchForm = Record<(typeof FORM_FIELDS)[number], string>;

export const SERVICE = 'resource.service.name';

/** Throws an error that names the parameter if a field cannot be part of a query. */
export function queryOfForm(form: SearchForm): string {
  const conditions: string[] = [];
  if (form.service) conditions.push(`${SERVICE} = ${quoted(form.service)}`);
  if (form.name) conditions.push(`name = ${quoted(form.name)}`);
  if (form.status) {
    if (!/^(error|ok|unset)$/.test(form.status)) throw new Error('The parameter “status” must be error, ok or unset.');
    conditions.push(`status = ${form.status}`);
  }
  for (const [field, operator] of [
    ['min', '>='],
    ['max', '<='],
  ] as const) {
    const duration = form[field].replaceAll(' ', '');
    if (!duration) continue;
    if (!/^\d+(\.\d+)?(ns|us|ms|s|m|h)$/.test(duration))
      throw new Error(`The parameter “${field}” is not a duration. Use 250ms or 1.5s.`);
    conditions.push(`duration ${operator} ${duration}`);
  }
  if (form.key) conditions.push(attributeCondition(attribute('', form.key), form.value));
  return conditions.length > 0 ? `{ ${conditions.join(' && ')} }` : '{ }';
}

/** The form cannot know the type of an attribute, so `200` finds the number and the text. */
function attributeCondition(name: string, value: string): string {
  if (!value) return `${name} != nil`;
  const asText = `${name} = ${quoted(value)}`;
  return /^(-?\d{1,18}(\.\d+)?|true|false)$/.test(value) ? `(${name} = ${value} || ${asText})` : asText;
}

/** Whether the query gives numbers. Otherwise it finds traces. */
export const isMetricsQuery = (query: string): boolean => /\|\s*(rate|compare|\w+_over_time)\s*\(/.test(masked(query));
