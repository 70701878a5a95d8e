// @ts-check
// Arranges the panels by what a user looks for. Bundles are split by who records them, so one subject, such as Raft, has several.

/** @typedef {{ metric: string, title: string, derived?: string | null, headline?: boolean }} Spec */
/** @typedef {{ id: string, title: string, panels: Spec[] }} Section */
/** @typedef {{ id: string, title: string, help: string, prefix?: string, isIdle?: boolean, sections: Section[] }} Group */

/**
 * The subjects that have several bundles, by the start of their bundles' titles. Each topic lists the sections that it takes
 * over, by their title or by that of their bundle. Any other section is a topic of its own, and comes after these.
 * @type {{ id: string, title: string, help: string, topics: Record<string, string[]> }[]}
 */
const SUBJECTS = [
  {
    id: "raft", title: "Raft", help: "The replicas of Raft groups.",
    topics: {
      "Nodes and quorum": ["Node and cluster", "Quorum", "Availability"],
      Elections: [],
      Writes: ["Commits"],
      "Requests and reads": ["Requests", "Reads"],
      Replication: [],
      Slowness: ["Operations in progress"],
      Network: ["RPC"],
      "Log and snapshots": ["Log", "Snapshots"],
    },
  },
  {
    id: "hotstuff_2", title: "HotStuff-2", help: "The replicas of a BFT chain.",
    topics: {
      Validators: ["Violations"],
      Blocks: ["Chain"],
      "Views and votes": ["Views", "Votes", "Efficiency"],
      "Latency and throughput": ["Latency", "Throughput"],
      Network: ["HotStuff-2 network"],
      Storage: ["HotStuff-2 storage"],
      "State machine": ["HotStuff-2 state"],
    },
  },
  { id: "event_store", title: "Event store", help: "An event store and its control plane.", topics: {} },
  { id: "process", title: "Process", help: "The resources that the process uses, and what keeps it from running.", topics: {} },
];

/** @param {Group} group */
const subjectOf = ({ title, prefix }) => prefix === undefined ? undefined : SUBJECTS.find((subject) => `${title} `.startsWith(`${subject.title} `));

/**
 * Joins the bundles of one subject.
 * @param {typeof SUBJECTS[number]} subject
 * @param {Group[]} bundles
 * @returns {Group}
 */
function joined({ id, title, help, topics }, bundles) {
  /** @type {Map<string, Spec[]>} */
  const panels = new Map(Object.keys(topics).map((topic) => [topic, []]));
  for (const bundle of bundles) {
    for (const section of bundle.sections) {
      const [topic] = Object.entries(topics).find(([, parts]) => parts.includes(bundle.title) || parts.includes(section.title)) ?? [section.title];
      const own = section.panels.map((panel) => bundle.isIdle ? { ...panel, headline: false } : panel);
      panels.set(topic, [...panels.get(topic) ?? [], ...own]);
    }
  }
  const sections = [...panels].map(([topic, all]) => ({ id: `${id}/${topic}`, title: topic, panels: all }));
  return { id, title, help, isIdle: bundles.every(({ isIdle }) => isIdle), sections };
}

/**
 * Leaves out the panel of a recorded series if another has the same title. That one charts an alert's view of the same values.
 * @param {Group} group
 * @returns {Group}
 */
function withoutRepeats(group) {
  const titles = new Set(group.sections.flatMap(({ panels }) => panels).filter(({ derived }) => !derived).map(({ title }) => title));
  const isRepeat = (/** @type {Spec} */ { derived, title }) => derived && titles.has(title);
  return { ...group, sections: group.sections.map((section) => ({ ...section, panels: section.panels.filter((panel) => !isRepeat(panel)) })) };
}

/**
 * The groups as the page shows them. A subject takes the position of its first bundle.
 * @param {Group[]} all
 */
export function byTopic(all) {
  return all.flatMap((group) => {
    const subject = subjectOf(group);
    if (!subject) return [group];
    const bundles = all.filter((other) => subjectOf(other) === subject);
    return bundles[0] === group ? [joined(subject, bundles)] : [];
  }).map(withoutRepeats);
}
