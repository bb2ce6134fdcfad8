// A service's requests by operation and by pod, and its calls from and to others.
import { spanGroups } from '../../api/span-figures';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { type Group, peerNames, worstFirst } from '../../model/groups';
import { type Links, namespaceField, type Origin, podField, podLogsQuery, podNoun } from '../../model/links';
import { callQueries, peerQueries, SERVICE } from '../../model/traceql';
import { Card, Empty, Result, Text } from '../../parts/basics';
import { GroupTable } from '../traces/group-table';

export function Operations({ requests }: { requests: string }) {
  const loaded = useLoad([requests], (ask) => spanGroups(ask, requests, ['name']));
  return (
    <Card title="Operations">
      <Result of={loaded}>
        {(found) => <GroupTable {...found} titles={['Operation', 'Requests']} queryOf={() => requests} />}
      </Result>
    </Card>
  );
}

export function PodLinks({ links, service, pod, namespace }: Origin & { links?: Links }) {
  const { link } = useView();
  if (!links || !pod) return null;
  const logs = podLogsQuery(links, { service, pod, namespace });
  return (
    <span class="pod-links">
      {namespace && (
        <span class="dim">
          <Text value={namespace} max={80} />
        </span>
      )}
      {logs && <a href={link('ui/logs', { q: logs })}>Logs</a>}
      {links.pod.metrics.length > 0 && <a href={link('ui/metrics', { pod, namespace })}>Metrics</a>}
    </span>
  );
}

export function Pods({ service, requests, links }: { service: string; requests: string; links?: Links }) {
  const field = podField(links);
  const spaceField = namespaceField(links);
  const loaded = useLoad([requests, field, spaceField], (ask) => spanGroups(ask, requests, [field, spaceField]));
  const podLinks = ({ labels }: Group) => (
    <PodLinks links={links} service={service} pod={labels[field]} namespace={labels[spaceField]} />
  );
  const noun = links && podNoun(links) === 'host' ? 'Host' : 'Pod';
  return (
    <Card title={`${noun}s`}>
      <Result of={loaded}>
        {(found) =>
          found.groups.some(({ labels }) => labels[field]) ? (
            <GroupTable
              {...found}
              titles={[noun, 'Requests']}
              namesOf={({ labels }) => [labels[field] ?? '']}
              queryOf={() => requests}
              moreLinks={podLinks}
            />
          ) : (
            <Empty>These spans name no pod. Give them the attribute {field}.</Empty>
          )
        }
      </Result>
    </Card>
  );
}

async function loadCallees(ask: Ask, service: string) {
  const load = async ({ query, fields }: { query: string; fields: string[] }) => {
    const { groups, isCut } = await spanGroups(ask, query, fields);
    return { groups: groups.map((group) => ({ ...group, query })), isCut };
  };
  const services = { query: callQueries(service).callees, fields: [SERVICE] };
  const parts = await Promise.all([services, ...peerQueries(service)].map(load));
  return { groups: parts.flatMap(({ groups }) => groups).sort(worstFirst), isCut: parts.some(({ isCut }) => isCut) };
}

export function Calls({ service }: { service: string }) {
  const { link } = useView();
  const queries = callQueries(service);
  const callers = useLoad([service], (ask) => spanGroups(ask, queries.callers, [SERVICE]));
  const callees = useLoad([service], (ask) => loadCallees(ask, service));
  const pageOf = ({ labels }: Group) => labels[SERVICE] && link('ui/service', { service: labels[SERVICE] });
  return (
    <>
      <Card title="Callers">
        <Result of={callers}>
          {(found) => (
            <GroupTable
              {...found}
              titles={['Service', 'Calls']}
              queryOf={() => queries.callers}
              pageOf={pageOf}
              empty="No other service has called this one in this range."
            />
          )}
        </Result>
      </Card>
      <Card title="Callees">
        <Result of={callees}>
          {(found) => (
            <GroupTable
              {...found}
              titles={['Service or peer', 'Calls']}
              namesOf={peerNames}
              queryOf={({ query }) => query}
              pageOf={pageOf}
              empty="This service has made no call in this range."
            />
          )}
        </Result>
      </Card>
    </>
  );
}
