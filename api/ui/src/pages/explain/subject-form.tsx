// The choice of Explain's subject and baseline.
import { activeAlerts } from '../../api/rules';
import { tagValues } from '../../api/traces';
import { here } from '../../core/address';
import type { Ask } from '../../core/http';
import { type Loaded, useLoad } from '../../core/load';
import { submit, useView } from '../../core/view';
import { isSinceAlert, KINDS, type Kind, kindsIn } from '../../model/subject';
import { SERVICE } from '../../model/traceql';
import { Card, Tabs, Text } from '../../parts/basics';
import { Choice, Field, onFields } from '../../parts/forms';
import { QueryInput } from '../../parts/query';

const OFFERS_MAX = 500;
const ALL_KINDS = Object.keys(KINDS) as Kind[];
const NO_SUBJECT = Object.fromEntries([...ALL_KINDS, 'label', 'tab'].map((name) => [name, '']));
const BASELINES: [string, string][] = [
  ['', 'Compare with the time before'],
  ['1d', 'Compare with a day earlier'],
  ['7d', 'Compare with a week earlier'],
];

export function SubjectForm({ answer }: { answer: Loaded<unknown> }) {
  const { path, params } = useView();
  const kind = kindsIn(params)[0] ?? ALL_KINDS.find((one) => one === params.get('tab')) ?? 'service';
  const text = params.get(kind) ?? '';
  const labels = params.getAll('label');
  const choose = (value: string, added = '') => {
    const label = [...new Set([...(value === text ? labels : []), added])].filter(Boolean);
    submit({ ...NO_SUBJECT, [kind]: value, label, tab: value ? '' : kind });
  };
  const tabs = ALL_KINDS.map((tab) => ({
    name: KINDS[tab],
    href: here(tab === kind ? {} : { ...NO_SUBJECT, tab }),
    current: tab === kind,
  }));
  return (
    <Card label="Subject">
      <div class="bar">
        <Tabs label="Kind of subject" tabs={tabs} />
        {!isSinceAlert(path, params) && <Choice parameter="baseline" label="Baseline" options={BASELINES} />}
      </div>
      {kind === 'service' || kind === 'alert' ? (
        <form class="form" key={kind} onSubmit={onFields((field) => choose(field('name'), field('label')))}>
          <NameField kind={kind} name={text} />
          {kind === 'alert' && (
            <Field label="Add a label">
              <input key={labels.join()} name="label" pattern=".+=.*" title="name=value" placeholder="e.g. pod=api-2" />
            </Field>
          )}
          <button type="submit" class="primary">
            Explain
          </button>
        </form>
      ) : (
        <QueryInput language={KINDS[kind]} query={text} answer={answer} onRun={(query) => choose(query.trim())} />
      )}
      {labels.length > 0 && (
        <div class="chips">
          {labels.map((label) => (
            <a key={label} class="chip" title="Remove" href={here({ label: labels.filter((one) => one !== label) })}>
              <Text value={label} max={120} /> ×
            </a>
          ))}
        </div>
      )}
    </Card>
  );
}

function NameField({ kind, name }: { kind: 'service' | 'alert'; name: string }) {
  const load = async (ask: Ask) =>
    kind === 'service' ? tagValues(ask, SERVICE) : (await activeAlerts(ask)).map(({ labels }) => labels.alertname);
  const offers = [...new Set(useLoad([kind], load, { everyMs: 0 }).data)].slice(0, OFFERS_MAX);
  return (
    <Field label="Name">
      <input key={name} name="name" defaultValue={name} list="subjects" autocomplete="off" data-search required />
      <datalist id="subjects">
        {offers.map((offer) => (
          <option key={offer} value={offer} />
        ))}
      </datalist>
    </Field>
  );
}
