// A client program for harness: one request on each line of standard input, one answer on standard output.
const http = require("node:http");
const readline = require("node:readline");
const { text } = require("node:stream/consumers");

// Put your driver here, with its retries off. This one asks the bundled store. Time out before `client.timeout` does.
// It avoids `fetch`, whose first call loads a library and can take seconds on a busy machine.
async function ask({ host, port }, method, path, body) {
  const request = http.request({ host, port, method, path, signal: AbortSignal.timeout(1000) });
  const response = await new Promise((resolve, reject) => request.on("response", resolve).on("error", reject).end(body));
  return { status: response.statusCode, body: await text(response) };
}

async function perform(node, { f, key, value }) {
  if (f === "write") {
    const { status } = await ask(node, "POST", "/put", JSON.stringify({ key, value }));
    return { type: status === 200 ? "ok" : "info" };
  }
  if (f === "read") {
    const { status, body } = await ask(node, "GET", `/get?key=${encodeURIComponent(key)}`);
    if (status === 404) return { type: "ok", value: null };
    return status === 200 ? { type: "ok", value: JSON.parse(body).value } : { type: "fail", error: `status ${status}` };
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
    type: error.code === "ECONNREFUSED" ? "fail" : "info",
    error: String(error.cause ?? error),
  }));
  console.log(JSON.stringify({ id: request.id, ...answer })); // print all else with console.error
});
