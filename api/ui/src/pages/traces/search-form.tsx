// The form of the search. It offers the services and span names of the range.
import { tagValues } from '../../api/traces';
import { visible } from '../../core/format';
import { useLoad } from '../../core/load';
import { submit } from '../../core/view';
import { FORM_FIELDS, SERVICE, type SearchForm, spansOf } from '../../model/traceql';
import { Field, onFields } from '../../parts/forms';

const OFFERS_MAX = 500;

export function SearchFields({ form }: { form: SearchForm }) {
  const services = useLoad([], (ask) => tagValues(ask, SERVICE), { everyMs: 0 }).data ?? [];
  const ofService = form.service ? spansOf(form.service) : undefined;
  const names = useLoad([ofService], (ask) => tagValues(ask, 'name', ofService), { everyMs: 0 }).data ?? [];
  const search = onFields((field) =>
    submit({ ...Object.fromEntries(FORM_FIELDS.map((name) => [name, field(name)])), cell: '' }),
  );
  // The key gives a field its value from the address again, as after the back button.
  const select = (name: keyof SearchForm, values: string[]) => (
    <select key={form[name]} name={name} onChange={(event) => event.currentTarget.form?.requestSubmit()}>
      {[...new Set(['', form[name], ...values.slice(0, OFFERS_MAX)])].map((value) => (
        <option key={value} value={value} selected={value === form[name]}>
          {visible(value.slice(0, 80)) || 'any'}
        </option>
      ))}
    </select>
  );
  const input = (name: keyof SearchForm, example: string) => (
    <input key={form[name]} name={name} defaultValue={form[name]} placeholder={`e.g. ${example}`} />
  );
  return (
    <form class="form" onSubmit={search}>
      <Field label="Service">{select('service', services)}</Field>
      <Field label="Span name">{select('name', names)}</Field>
      <Field label="Status">{select('status', ['error', 'ok', 'unset'])}</Field>
      <Field label="Min duration">{input('min', '250ms')}</Field>
      <Field label="Max duration">{input('max', '5s')}</Field>
      <Field label="Attribute">{input('key', 'http.route')}</Field>
      <Field label="Value">{input('value', '/cart')}</Field>
      <button type="submit" class="primary">
        Search
      </button>
    </form>
  );
}
