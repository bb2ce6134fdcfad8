// LogQL in the editor.
import type { CompletionContext } from '@codemirror/autocomplete';
import { LRLanguage } from '@codemirror/language';
import type { Extension } from '@codemirror/state';
import { parser } from '@grafana/lezer-logql';
import { styleTags, tags } from '@lezer/highlight';
import { streamLabels, streamLabelValues } from '../api/logs';
import type { Ask } from '../core/http';
import { masked } from '../core/quote';
import { openValue, remembered, valueOptions, wordOptions } from './words';

const STAGES = 'json logfmt pattern regexp unpack line_format label_format drop keep decolorize unwrap'.split(' ');
const FUNCTIONS = [
  ...'rate bytes_rate sum avg min max count topk bottomk sort sort_desc by without'.split(' '),
  ...'count bytes sum avg min max quantile first last absent'.split(' ').map((name) => `${name}_over_time`),
];

const colors = styleTags({
  String: tags.string,
  'Number Duration Bytes': tags.number,
  Identifier: tags.labelName,
  LineComment: tags.comment,
  'Json Logfmt Unpack Pattern Regexp Unwrap LabelFormat LineFormat Decolorize Drop Keep By Without And Or Unless':
    tags.keyword,
  'RangeOp/... VectorOp/...': tags.keyword,
});

export function logql(ask: () => Ask): Extension {
  const names = remembered<string[]>([]);
  const autocomplete = async (context: CompletionContext) => {
    const value = openValue(context);
    if (value) return valueOptions(value.from, await names([value.name], () => streamLabelValues(ask(), value.name)));
    const before = masked(context.state.sliceDoc(0, context.pos));
    if (before.split('"').length % 2 === 0) return null;
    const labels = await names([], () => streamLabels(ask()));
    if (/\{[^}]*$/.test(before)) return wordOptions(context, labels);
    return wordOptions(context, [...(/\|\s*\w*$/.test(before) ? STAGES : FUNCTIONS), ...labels]);
  };
  return LRLanguage.define({ parser: parser.configure({ props: [colors] }), languageData: { autocomplete } });
}
