// Replaces the ranking of mdBook's search, which knows no synonyms, weighs all pages alike, and finds nothing if one word of a
// question is missing. searches.txt has the searches that must keep working.
(() => {
  "use strict";

  // What a reader may type, and the manual's word for it. Both are searched.
  const SYNONYMS = {
    app: "application",
    automatic: "unattended",
    config: "configuration",
    delete: "remove",
    disable: "pause",
    exclude: "skip",
    hang: "stuck",
    mute: "silence",
    os: "operating system",
    pdb: "PodDisruptionBudget",
    postgres: "PostgreSQL",
    restart: "reboot",
    stop: "pause",
    timezone: "time zone",
    update: "upgrade",
    upgrade: "update",
    vm: "virtual",
    weekend: "window",
  };
  const SYNONYM_WEIGHT = 0.8;

  // Words of a question that the index keeps. They are rare in the manual, so they would outrank the subject.
  const FILLERS = new Set(["anymore", "find", "help", "know", "look", "make", "please", "really", "see", "tell", "want", "way"]);

  // For a section that has every word of the search in its heading or in the title of its page.
  const HEADING_WEIGHT = 3;

  // The first pattern that matches an address gives its weight. Pages about tasks go before those for look-up.
  const PAGE_WEIGHTS = [
    [/^runbooks\/(changelog|README|reasons\/README|reference\/fields)/, 0.4],
    [/^runbooks\/guide\/(how-it-works|performance)/, 1],
    [/^(runbooks\/(guide|operations)|deploy\/README)/, 2],
  ];

  const { stemmer, tokenizer, Index } = elasticlunr;
  const plainSearch = Index.prototype.search;
  const synonymsByStem = new Map(Object.entries(SYNONYMS).map(([word, synonym]) => [stemmer(word), synonym]));

  function pageWeight(ref) {
    const address = window.search.doc_urls[ref];
    return PAGE_WEIGHTS.find(([pattern]) => pattern.test(address))?.[1] ?? 1;
  }

  /** Returns the score of each section that has the word or its synonym. */
  function scoreWord(index, word, options) {
    const scores = new Map(plainSearch.call(index, word, options).map(({ ref, score }) => [ref, score]));
    const [stem] = index.pipeline.run([word]);
    for (const { ref, score } of plainSearch.call(index, synonymsByStem.get(stem), options)) {
      scores.set(ref, Math.max(scores.get(ref) ?? 0, score * SYNONYM_WEIGHT));
    }
    return scores;
  }

  /** Unlike the index, this keeps words such as "all" and "not", and splits names such as NodeNotReady. */
  function stems(text) {
    const words = text.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase().match(/\w+/g) ?? [];
    return words.map(stemmer);
  }

  function headingWeight(section, queryStems) {
    const headingStems = stems(section.breadcrumbs);
    return queryStems.every((stem) => headingStems.includes(stem)) ? HEADING_WEIGHT : 1;
  }

  /** A section that has all of the words outranks one that repeats a single word. */
  function combine(scores) {
    return scores.length * scores.reduce((sum, score) => sum + Math.sqrt(score), 0) ** 2;
  }

  Index.prototype.search = function (query, options) {
    const words = tokenizer(query);
    const subject = words.filter((word) => !FILLERS.has(word));

    const scoresBySection = new Map();
    for (const word of new Set(subject.length > 0 ? subject : words)) {
      for (const [ref, score] of scoreWord(this, word, options)) {
        scoresBySection.set(ref, [...(scoresBySection.get(ref) ?? []), score]);
      }
    }

    const queryStems = stems(query);
    const results = Array.from(scoresBySection, ([ref, scores]) => {
      const doc = this.documentStore.getDoc(ref);
      return { ref, doc, score: combine(scores) * pageWeight(ref) * headingWeight(doc, queryStems) };
    });
    return results.sort((a, b) => b.score - a.score);
  };
})();
