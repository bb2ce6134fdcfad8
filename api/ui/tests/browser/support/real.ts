// One node with data that Trine did not make: instrumented services, a node exporter, and loghub's files.

/** An instrumented service. */
export interface App {
  /** Its `service.name`. */
  name: string;
  url: string;
  /** A file with one line of JSON for each request and each exception, which the service itself writes. */
  record: string;
}

/** The Node service `front` calls the Python service `shelf`. */
export interface Apps {
  front: App;
  shelf: App;
}

/** Only addresses and names, so that it can be copied as JSON. */
export interface Real {
  /** The node's own address, and its address for the browser. */
  url: string;
  base: string;
  /** The tenant `apps` has all three signals, `hosts` has only metrics, and `files` has only logs. */
  tenants: { apps: string; hosts: string; files: string };
  /** The services with the old and with the stable semantic conventions. */
  old: Apps;
  stable: Apps;
  /** The address of the node exporter. */
  exporter: string;
  /** The paths of loghub's files that the agent has read. */
  files: string[];
  /** The Alertmanager's address, and an address that lists all calls of its webhook as JSON. */
  alertmanager: string;
  notifications: string;
}

export declare function openReal(): Promise<Real>;
export declare function closeReal(): Promise<void>;
