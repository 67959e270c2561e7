import { isAdmin, may, session, signIn } from "../lib/api.js"
import { badge, body, button, card, dialog, field, form, go, h, heading, table } from "../lib/dom.js"
import { relative } from "../lib/format.js"

export default function access() {
  const signOut = () => {
    sessionStorage.clear()
    location.reload()
  }
  return [
    heading("Access", "Who you are, and what you may do.", sessionStorage.length > 0 && button("Sign out", signOut)),
    !session.auth_required && card("This server requires no key", body(h("p.muted",
      "Every client that can connect may read, write and delete all streams and subscriptions. ",
      "Health, Settings and changes of the cluster need the admin token."))),
    session.callers.map((caller) => card(`Signed in as ${caller.name}`,
      table(`Permissions of ${caller.name}`, caller.permissions, {
        Permissions: (p) => p.actions.map((action) => [badge(action, "accent"), " "]),
        "Apply to": (p) => p.actions.join() === "admin" ? "The cluster and subscriptions"
          : h("p", h("code", p.streams.join(", "))),
        Expires: () => relative(caller.expires_at) ?? "Never",
      }), caller.per_request && h("p.bar.muted", "An authorisation service decides about each request."))),
    (!isAdmin() || (session.serves.streams && !may("read"))) &&
      [h("h2", !session.callers.length ? "Sign in" : isAdmin() ? "Add a key" : "Add the admin token"), signInForm()],
  ]
}

export const signInPage = () => [heading("Sign in", !session.auth_required ? "This page needs the admin token."
  : session.callers.length ? "You have no permission for this page." : "This server requires a key."), signInForm()]

const submit = ({ token }) => signIn(token).then(() => go())
const tokenField = () => field(session.auth_required ? "Key or admin token" : "Admin token",
  { name: "token", type: "password", required: true }, "Only this tab stores it, until you close the tab.")
const tokenHint = () => h("p.muted", "The admin token is in the file ", h("code", "admin-token"),
  " in the data directory. ", h("code", "mainstem dev"), " prints it.")

export const signInDialog = () => dialog("Sign in", [tokenField(), tokenHint()], "Sign in", submit)

const signInForm = () => h("div.columns",
  h("div.card", body(form(tokenField(), h("button.primary", "Sign in"), submit))),
  body(h("h2", "Where to find it"),
    session.auth_required && h("p.muted", "An operator creates keys with ", h("code", "mainstem auth new-key"), "."),
    tokenHint()))
