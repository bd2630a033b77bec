// Two OpenID Connect providers on loopback. A user signs in by typing the claims that they want, as JSON.
import { AsyncLocalStorage } from "node:async_hooks";
import { generateKeyPairSync } from "node:crypto";
import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";

const options = JSON.parse(process.argv[2]);
const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
const authorization = new AsyncLocalStorage();
const accounts = new Map();
// Each of these must send its secret in one way. The library itself accepts both ways from any client.
const STRICT_CLIENTS = ["only-basic", "only-post"];
const FORM = `<!doctype html><link rel="icon" href="data:,"><form method="post"><label>Claims <input name="claims"></label>
<button>Allow</button><button name="deny">Deny</button></form>`;

async function interact(provider, request, response) {
  if (request.method === "GET") return response.setHeader("Content-Type", "text/html").end(FORM);
  const form = new URLSearchParams(await text(request));
  if (form.has("deny")) return provider.interactionFinished(request, response, { error: "access_denied" });
  const claims = JSON.parse(form.get("claims"));
  accounts.set(claims.sub, claims);
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId: claims.sub, clientId: params.client_id });
  grant.addOIDCScope("openid email");
  const result = { login: { accountId: claims.sub }, consent: { grantId: await grant.save() } };
  return provider.interactionFinished(request, response, result);
}

function serve(server, issuer, configuration) {
  const provider = new Provider(issuer, {
    clients: [options.client, ...STRICT_CLIENTS.map((client_id) => ({ ...options.client, client_id }))],
    jwks: { keys: [key] },
    claims: { email: ["email", "email_verified", "xms_edov"], openid: ["sub", "name", "groups", "hd"] },
    pkce: { required: () => true },
    // The built-in pages load fonts from the internet.
    features: { devInteractions: { enabled: false } },
    findAccount: (_context, accountId) => ({ accountId, claims: () => accounts.get(accountId) }),
    ...configuration,
  });
  const { compareClientSecret } = provider.Client.prototype;
  provider.use((context, next) => authorization.run(context.get("Authorization"), next));
  provider.Client.prototype.compareClientSecret = function (secret) {
    const refused = authorization.getStore() ? "only-post" : "only-basic";
    return this.clientId !== refused && compareClientSecret.call(this, secret);
  };
  const handle = provider.callback();
  server.on("request", (request, response) =>
    request.url.startsWith("/interaction/") ? interact(provider, request, response) : handle(request, response),
  );
  return new Promise((resolve) => server.listen(new URL(issuer).port, "127.0.0.1", resolve));
}

// The first sends the address only from its UserInfo endpoint, the second also in the ID token.
await serve(http.createServer(), options.issuer, {});
await serve(https.createServer(options.tls), options.tlsIssuer, { conformIdTokenClaims: false });
console.log("ready");
// Exit with the test process, even if that is killed.
process.stdin.on("end", () => process.exit()).resume();
