// The exceptions of spans and logs, in groups.
import { useMemo } from 'preact/hooks';
import { countErrors, EXCEPTION_SOURCES, inWholeSeconds, timeBefore } from '../../api/error-counts';
import { here } from '../../core/address';
import { nowMs } from '../../core/clock';
import { count } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { resolve } from '../../core/range';
import { useParam, useView } from '../../core/view';
import { type ErrorGroup, errorGroups, keyOfParams, knownAmong, sourcesOf, typeName } from '../../model/error-groups';
import { countQuery, type Scope, type Source } from '../../model/error-queries';
import { Card, Empty, Notices, Result, Tabs } from '../../parts/basics';
import { ActiveFilter } from '../../parts/filters';
import { Filter, useFilter } from '../../parts/forms';
import '../../styles/errors.css';
import { MissingSignal, NoExceptions } from './advice';
import { ErrorTable } from './error-table';
import { CountingNote, QueryText, SOURCE_NAMES, TOO_MANY_MESSAGES } from './figures';
import { GroupView } from './group';

/** The time before the range is long and changes little. */
const EARLIER_EVERY_MS_MIN = 300_000;

/** A look at this page must not mark all data as read. */
const asPreview = (ask: Ask): Ask => ({ ...inWholeSeconds(ask), isPreview: true });

async function loadGroups(ask: Ask, scope: Scope) {
  const { tallies, ...gaps } = await countErrors(asPreview(ask), EXCEPTION_SOURCES, scope, { countsTraces: true });
  return { groups: errorGroups(tallies), ...gaps };
}

async function loadEarlier(ask: Ask, scope: Scope) {
  const whole = asPreview(ask);
  const census = await countErrors({ ...whole, range: timeBefore(whole.range) }, EXCEPTION_SOURCES, scope);
  const isKnown = knownAmong(errorGroups(census.tallies));
  const isSure = ({ counts }: ErrorGroup) => sourcesOf(counts).every((source) => !census.incomplete.includes(source));
  const reason = census.faults[0] ?? 'It has too many different messages. Choose a service.';
  return {
    isNew: (group: ErrorGroup) => isSure(group) && !isKnown(group),
    doubt: census.incomplete.length > 0 ? reason : undefined,
  };
}

export function ErrorsPage() {
  const { params } = useView();
  return params.get('show') === 'group' ? <GroupView groupKey={keyOfParams(params)} /> : <GroupList />;
}

function GroupList() {
  const { refreshMs } = useView();
  const service = useParam('service');
  const scope = service ? { service } : {};
  const loaded = useLoad([service], (ask) => loadGroups(ask, scope));
  // This load begins after the first rows show, because it reads much more.
  const earlier = useLoad([service], (ask) => loadEarlier(ask, scope), {
    skip: !loaded.data?.groups.length,
    everyMs: refreshMs && Math.max(refreshMs, EARLIER_EVERY_MS_MIN),
  });
  const doubt = earlier.error?.message ?? earlier.data?.doubt;
  // The answer for another range would mark the wrong groups.
  const isNew = earlier.loading ? undefined : earlier.data?.isNew;
  return (
    <Result of={loaded}>
      {({ groups, incomplete, faults }) => (
        <>
          <Notices tone="bad" texts={faults} />
          <Notices
            tone="warn"
            texts={[
              incomplete.length > faults.length
                ? `${TOO_MANY_MESSAGES} Choose a service or a shorter range.`
                : undefined,
              doubt &&
                `New groups may lack their mark, because the time before the range is not fully counted. ${doubt}`,
            ]}
          />
          {groups.length > 0 && (
            <Groups groups={groups} isNew={isNew} isChecking={earlier.loading} isBound={incomplete.length > 0} />
          )}
          {groups.length === 0 && faults.length === 0 && <NoExceptions service={service} />}
          <Queries scope={scope} />
        </>
      )}
    </Result>
  );
}

interface GroupsProps {
  groups: ErrorGroup[];
  isNew?(group: ErrorGroup): boolean;
  isChecking: boolean;
  isBound: boolean;
}

function Groups({ groups, isNew, isChecking, isBound }: GroupsProps) {
  const service = useParam('service');
  const showsNew = useParam('show') === 'new';
  const matches = useFilter('find');
  const fresh = useMemo(() => new Set(isNew ? groups.filter(isNew) : []), [groups, isNew]);
  const found = groups.filter((group) => matches(group.service, typeName(group), group.pattern));
  const foundNew = found.filter((group) => fresh.has(group));
  const rows = showsNew ? foundNew : found;
  const tabs = [
    { name: `All (${count(found.length)})`, href: here({ show: '' }), current: !showsNew },
    { name: isNew ? `New (${count(foundNew.length)})` : 'New', href: here({ show: 'new' }), current: showsNew },
  ];
  return (
    <Card label="Groups of exceptions">
      <div class="bar">
        <Tabs label="Groups" tabs={tabs} />
        {isChecking && <span class="dim loading">Looking for new groups…</span>}
        {service && <ActiveFilter text={`service ${service}`} href={here({ service: '' })} />}
        <Filter parameter="find" label="Filter groups" />
      </div>
      {rows.length > 0 && <ErrorTable groups={rows} fresh={fresh} isBound={isBound} />}
      {rows.length === 0 && !isChecking && (
        <Empty>{found.length > 0 ? 'No group is marked as new.' : 'No group matches the filter.'}</Empty>
      )}
      <CountingNote />
      <MissingSignal groups={groups} />
    </Card>
  );
}

function Queries({ scope }: { scope: Scope }) {
  const { startMs, endMs } = resolve(useView().range, nowMs());
  const sources: Source[] = ['spans', 'traces', 'metadata', 'fields'];
  return (
    <details class="error-queries">
      <summary>Queries of this page</summary>
      {sources.map((source) => (
        <Card key={source} title={SOURCE_NAMES[source]}>
          <QueryText query={countQuery(source, scope, endMs - startMs)} />
        </Card>
      ))}
    </details>
  );
}
