// One pod: its figures, alerts, events, graphs and logs.
import { useLinks } from '../../api/links';
import { usePods } from '../../api/pods';
import { quoted } from '../../core/quote';
import { useParam, useView } from '../../core/view';
import { placeFilters } from '../../model/events';
import { type Links, namespaceField, podField, podLogsQuery } from '../../model/links';
import { isAlertOfPod, type Layout, type Pod, podGraphs } from '../../model/pods';
import { placeOfParams, placeParams } from '../../model/readings';
import { Card, Notice, Notices, Result, Stat, Text } from '../../parts/basics';
import { LatestLines } from '../logs/latest';
import { ActiveAlerts } from './active-alerts';
import { Amount, Note, placeText } from './cells';
import { Events } from './events';
import { Graphs } from './graphs';
import { POD_FIGURES, PodStatus, PodTable } from './pod-table';

export function PodPage() {
  const name = useParam('pod');
  return name ? <NamedPod name={name} /> : <Notice tone="bad">The parameter “pod” is missing.</Notice>;
}

function NamedPod({ name }: { name: string }) {
  const namespace = useParam('namespace');
  const place = placeOfParams(useView().params);
  const loaded = usePods({ ...place, ...(namespace && { namespace }), pod: name }, Number.POSITIVE_INFINITY);
  const isReady = loaded.data?.isComplete;
  return (
    <Result of={isReady ? loaded : { ...loaded, data: undefined, loading: true }}>
      {({ pods, layout }) =>
        pods.length > 1 ? (
          <Card title="Several pods have this name">
            <PodTable pods={pods} isComplete />
          </Card>
        ) : (
          // A pod without metrics may still have events and logs.
          <PodView pod={pods[0] ?? { key: '', name, namespace, place, health: 'running' }} layout={pods[0] && layout} />
        )
      }
    </Result>
  );
}

/** The namespace of a service is not that of Kubernetes, so it narrows nothing here. */
function queriesOf(links: Links, { name, namespace, place }: Pod): { logs?: string; traces?: string } {
  const isOfKubernetes = (label?: string | null) => namespace && label && !label.startsWith('service');
  const logs = podLogsQuery(links, {
    pod: name,
    namespace: isOfKubernetes(links.namespace.logs[0]?.label) ? namespace : undefined,
  });
  const conditions = [`${podField(links)} = ${quoted(name)}`];
  if (isOfKubernetes(links.namespace.span_attribute))
    conditions.push(`${namespaceField(links)} = ${quoted(namespace)}`);
  return {
    logs: logs && logs + placeFilters(place),
    traces: links.pod.span_attribute ? `{ ${conditions.join(' && ')} }` : undefined,
  };
}

function PodView({ pod, layout }: { pod: Pod; layout?: Layout }) {
  const { link } = useView();
  const links = useLinks();
  const { name, namespace, place, node } = pod;
  const { logs, traces } = links.data ? queriesOf(links.data, pod) : {};
  const labels = { ...place, namespace, pod: name };
  return (
    <>
      <div class="heading">
        <div class="grow">
          <div class="row-title">
            <h2>
              <Text value={name} max={120} />
            </h2>
            <PodStatus pod={pod} />
          </div>
          <Note text={[namespace, node && `on ${node}`, ...placeText(place)].filter(Boolean).join(' · ')} />
        </div>
        {node && (
          <a class="button" href={link('ui/host', { host: node, ...placeParams(place) })}>
            Host
          </a>
        )}
        {logs && (
          <a class="button" href={link('ui/logs', { q: logs })}>
            Logs
          </a>
        )}
        {traces && (
          <a class="button" href={link('ui/traces', { q: traces })}>
            Traces
          </a>
        )}
        <a class="button" href={link('ui/metrics', { pod: name, namespace })}>
          All metrics
        </a>
      </div>
      <Notices tone="warn" texts={[links.error && `Logs and traces could not be found. ${links.error.message}`]} />
      {layout ? (
        <div class="stats figures">
          {POD_FIGURES.map(({ name: title, figure, unit }) => (
            <Stat key={figure} name={title}>
              <Amount value={pod[figure]} unit={unit} />
            </Stat>
          ))}
        </div>
      ) : (
        <Notice tone="info">Neither cAdvisor nor kube-state-metrics reports this pod in this range.</Notice>
      )}
      {pod.isOnHostNetwork && (
        <p class="dim footnote">This pod uses the network of its host, so it has no figures of its own for traffic.</p>
      )}
      <ActiveAlerts isOwn={(ofAlert) => isAlertOfPod(pod, ofAlert)} />
      <Events object={{ kind: 'Pod', names: [name], namespace, place }} />
      {layout && <Graphs graphsOf={(rate) => podGraphs({ ...layout, labels }, rate, pod.isOnHostNetwork)} />}
      {logs && <LatestLines query={logs} />}
    </>
  );
}
