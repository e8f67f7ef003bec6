// A client program for harness: one request on each line of standard input, one answer on standard output.
const readline = require("node:readline");

// Put your driver here, with its retries off. This one asks the bundled store. Time out before `client.timeout` does.
async function perform({ host, port }, { f, key, value }) {
  const url = `http://${host}:${port}`;
  const signal = AbortSignal.timeout(1000);
  if (f === "write") {
    const response = await fetch(`${url}/put`, { method: "POST", body: JSON.stringify({ key, value }), signal });
    await response.text();
    return { type: response.ok ? "ok" : "info" };
  }
  if (f === "read") {
    const response = await fetch(`${url}/get?key=${key}`, { signal });
    const body = await response.json();
    if (response.status === 404) return { type: "ok", value: null };
    return response.ok ? { type: "ok", value: body.value } : { type: "fail", error: `status ${response.status}` };
  }
  return { type: "fail", error: `no operation ${f}` };
}

let nodes;
readline.createInterface({ input: process.stdin }).on("line", async (line) => {
  const request = JSON.parse(line);
  if (request.type === "init") {
    nodes = new Map(request.nodes.map((node) => [node.id, node]));
    return;
  }
  // "fail": it certainly did not happen. "info": it may have happened.
  const answer = await perform(nodes.get(request.node), request).catch((error) => ({
    type: error.cause?.code === "ECONNREFUSED" ? "fail" : "info",
    error: String(error.cause ?? error),
  }));
  console.log(JSON.stringify({ id: request.id, ...answer })); // print all else with console.error
});
