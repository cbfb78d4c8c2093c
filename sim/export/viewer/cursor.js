// Moves the time cursor and the zoom of all charts, and describes the time under the cursor.
"use strict";

function viewName(i) {
  const [epoch, view] = [views.epoch[i], views.view[i]];
  if (data.has_epochs) return `view ${view} of epoch ${epoch}`;
  return epoch ? `view ${view} at height ${epoch}` : `view ${view}`;
}

function stateOf(node, time) {
  return data.state_names[data.states[node][Math.max(0, lastUpTo(steps, time))]];
}

/** Return [label, text] pairs that describe a view, or a period of merged views. */
function viewFacts(i) {
  const block = `${bytes(views.size[i] ?? 0)}, ${number(views.transactions[i] ?? 0)} transactions`;
  if (views.count[i] > 1) {
    return [
      ["views", `${number(views.count[i])} merged, ${number(views.timeouts[i])} timed out`],
      ["mean block", block],
    ];
  }
  const leader = views.leader[i];
  const rivals = views.blocks[i] > 1 ? `; one of ${views.blocks[i]} blocks` : "";
  const doubt = isDoubtful(i) ? " (as scheduled; leader reputation may have replaced it)" : "";
  const unknown = views.blocks[i] ? "several proposers" : "not recorded";
  return [
    ["outcome", `${data.outcomes[views.outcome[i]]}, after ${clock(views.to[i] - views.from[i])}`],
    ...(views.why[i] ? [["failed", views.why[i]]] : []),
    [
      "leader",
      leader === null ? unknown : `${nameOf(leader)}, ${stateOf(leader, views.from[i])}${doubt}`,
    ],
    [
      "block",
      views.blocks[i]
        ? `height ${number(views.height[i])}, ${views.status[i]}, ${block}${rivals}`
        : "none proposed",
    ],
  ];
}

function factsAt(time) {
  const step = Math.max(0, lastUpTo(steps, time)),
    view = lastUpTo(views.from, time);
  const facts = [
    ["quorum", quorumText(step)],
    ["connected", percent(weight.signing[step])],
  ];
  if (weight.voting[step] < weight.signing[step])
    facts.push(["voting", percent(weight.voting[step])]);
  if (weight.second[step]) facts.push(["other side", percent(weight.second[step])]);
  if (weight.attackers[step]) facts.push(["attackers", percent(weight.attackers[step])]);
  const counts = data.state_names.map((name, state) => [
    data.states.filter(row => +row[step] === state).length,
    name,
  ]);
  facts.push([
    "validators",
    counts
      .filter(([count]) => count)
      .map(pair => pair.join(" "))
      .join(", "),
  ]);
  const valuesOf = (curves, text) =>
    curves.flatMap(({ name, edges, values }) => {
      const value = values[lastUpTo(edges, time)];
      return value ? [[value, text(name, value)]] : [];
    });
  const busy = valuesOf(data.resources, (name, value) => `${name}, ${percent(value)}`);
  if (busy.length) facts.push(["busiest", busy.sort((a, b) => b[0] - a[0])[0][1]]);
  const waiting = valuesOf(data.waiting, (name, value) => `${number(value)} ${name}`);
  if (waiting.length) facts.push(["waiting", waiting.map(each => each[1]).join(", ")]);
  if (view >= 0) facts.push(["current", viewName(view)], ...viewFacts(view));
  const active = data.lanes.filter(lane =>
    lane.spans.some(([from, to]) => from <= time && time <= to),
  );
  for (const group of Object.keys(GROUP_COLOURS)) {
    const names = active.filter(lane => lane.group === group).map(lane => lane.name);
    if (names.length) facts.push([group, names.join(", ")]);
  }
  if (shown.validator !== null) {
    const { region, labels, weight: share } = validators[shown.validator];
    const parts = [
      nameOf(shown.validator),
      stateOf(shown.validator, time),
      region,
      `weight up to ${percent(share)}`,
      labels,
    ];
    facts.push(["validator", parts.filter(Boolean).join(", ")]);
  }
  return facts;
}

function moveCursor(time) {
  shown.time = time;
  for (const cursor of document.querySelectorAll(".cursor")) {
    cursor.hidden = !isVisible(time, time);
    cursor.style.left = `${MARGIN.l + pixels(time - shown.range[0])}px`;
  }
  find("#now").textContent = `At ${clock(time)}`;
  find("#readout").replaceChildren(
    ...factsAt(time).flatMap(([label, text]) => [element("dt", label), element("dd", text)]),
  );
}

function zoom(from, to) {
  const [start, end] = data.window,
    length = Math.min(Math.max(to - from, 1e-5), end - start);
  const left = Math.min(Math.max(from, start), end - length);
  shown.range = [left, left + length];
  return drawAll();
}

/** Scale the visible period by a factor, and centre it on a time. */
function zoomAround(time, factor) {
  const half = ((shown.range[1] - shown.range[0]) * factor) / 2;
  return zoom(time - half, time + half);
}
