// TraceQL in the editor.
import type { CompletionContext } from '@codemirror/autocomplete';
import { LRLanguage } from '@codemirror/language';
import type { Extension } from '@codemirror/state';
import { parser } from '@grafana/lezer-traceql';
import { styleTags, tags } from '@lezer/highlight';
import { tagScopes, tagValues } from '../api/traces';
import type { Ask } from '../core/http';
import { attribute, masked } from '../core/quote';
import { openValue, remembered, valueOptions, wordOptions } from './words';

const VALUES = 'error ok unset server client producer consumer internal'.split(' ');
const STAGES = [
  ...'by select count avg min max sum rate compare topk'.split(' '),
  ...'count min max avg sum quantile histogram'.split(' ').map((name) => `${name}_over_time`),
];

const colors = styleTags({
  String: tags.string,
  'Integer Float Duration': tags.number,
  'AttributeField/... IntrinsicField': tags.labelName,
  'LineComment BlockComment': tags.comment,
  'AggregateExpression MetricsOperationBasicType MetricsOverTimeType With': tags.keyword,
});

async function attributes(ask: Ask): Promise<string[]> {
  const scopes = await tagScopes(ask);
  return scopes.flatMap(({ name, tags: found = [] }) =>
    name === 'intrinsic' ? found : found.map((tag) => attribute(name, tag)),
  );
}

export function traceql(ask: () => Ask): Extension {
  const names = remembered<string[]>([]);
  const autocomplete = async (context: CompletionContext) => {
    const value = openValue(context);
    if (value) return valueOptions(value.from, await names([value.name], () => tagValues(ask(), value.name)));
    const before = masked(context.state.sliceDoc(0, context.pos));
    if (before.split('"').length % 2 === 0) return null;
    if (/(status|kind)\s*!?=\s*\w*$/.test(before)) return wordOptions(context, VALUES);
    if (/[^|]\|\s*\w*$/.test(before)) return wordOptions(context, STAGES);
    return wordOptions(context, await names([], () => attributes(ask())));
  };
  return LRLanguage.define({ parser: parser.configure({ props: [colors] }), languageData: { autocomplete } });
}
