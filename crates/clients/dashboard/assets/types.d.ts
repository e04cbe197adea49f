/** What an element can have in it. */
type Child = import("./dom.js").Child;

/** What the page knows of a task. */
interface Task {
  id: string;
  service: string;
  node: string;
  slot: number;
  state: string;
  desired: string;
  /** Milliseconds since 1970 of the last state. */
  at: number;
  created: number;
  err: string;
  message: string;
  /** What failed, in words. */
  why: string;
  container: string;
  exit: number;
  /** Tasks of one version of their service have the same. */
  version: string;
  /** The run of a job that it belongs to. */
  iteration: number;
}

/** The last hour of a container or a host: a row every so many seconds, the newest last. */
interface Metrics {
  at: number[];
  cpu: number[];
  memory: number[];
  received: number[];
  sent: number[];
  read: number[];
  written: number[];
}

interface Problem {
  /** `bad` needs an operator; `odd` may resolve itself. */
  level: "bad" | "odd";
  text: string;
  why: string;
  advice: string;
  check: string;
  source: string;
  /** The objects that have it. */
  about: { kind: "services" | "nodes" | "volumes" | "networks" | "secrets"; id: string; name: string }[];
}

interface Column<T> {
  /** Empty for the column of buttons. */
  name: string;
  /** What the column is sorted by. */
  by?: (row: T) => string | number;
  cell: (row: T) => any;
  /** Gives way to the others on a phone, where a row has two lines. */
  wide?: boolean;
  width?: string;
  right?: boolean;
}

interface Session {
  name: string | null;
  role: "looks" | "operates" | "administers" | null;
  password: boolean;
  team: boolean;
  people: boolean;
  provider: boolean;
  engine: string | null;
}

/** What deploying a stack does to one object. */
interface Change {
  verb: string;
  kind: string;
  name: string;
  why: string;
  effects: string[];
}
