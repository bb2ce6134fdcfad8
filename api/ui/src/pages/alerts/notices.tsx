// Reasons why alerts reach no receiver, and why the user cannot change rules and silences.
import type { Alerting } from '../../api/alerting';
import { useOverview } from '../../api/overview';
import type { Loaded } from '../../core/load';
import { useView } from '../../core/view';
import { Notice, Text } from '../../parts/basics';

export const FROM_FILE =
  'Rules from a file or a PrometheusRule cannot be changed here. Change their source, and Trine reloads it.';

export function DeliveryNotice({ of }: { of: Loaded<Alerting[]> }) {
  const failure = of.error && `The state of the Alertmanager is not known. ${of.error.message}`;
  const text = failure ?? of.data?.find(({ problem }) => problem)?.problem;
  // The node puts commands between backticks.
  const part = (value: string, index: number) => {
    const shown = <Text value={value} max={2000} />;
    return index % 2 === 1 ? <code>{shown}</code> : shown;
  };
  return text ? <Notice tone="warn">{text.split('`').map(part)}</Notice> : null;
}

/** Returns nothing if the user may change rules and silences. */
export function useReadOnlyReason(): string | undefined {
  const { tenant } = useView();
  if (!useOverview()?.access.rules)
    return 'To change rules and silences, sign in with a token that has the scope rules or write.';
  return tenant.includes('|') ? 'To change rules and silences, choose one tenant.' : undefined;
}

export function ReadOnlyHint() {
  const reason = useReadOnlyReason();
  return reason ? <span class="dim">{reason}</span> : null;
}
