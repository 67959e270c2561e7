import { activeOrigin, getStatusAndOverview } from "../lib/api.js"
import { body, card, empty, h, heading, refill, snippet, table } from "../lib/dom.js"
import { bytes, number, relative } from "../lib/format.js"

export default async function backups({ poll }) {
  const list = h("div"), archived = h("strong")
  await poll(async () => {
    const [{ tier }, { backups, missing }] = await getStatusAndOverview()
    refill(archived, tier ? `This cluster has archived ${bytes(tier.archived_bytes)}.` : "This cluster has no tier.")
    refill(list, backups.length ? table("Backups", backups, { Backup: (b) => h("code", b.id),
      Taken: (b) => relative(b.taken_at), Node: (b) => b.node, "Log index": (b) => number(b.index) })
      : empty("No backup yet", "Only a backup can restore a stream that was deleted by mistake."),
    missing.length > 0 && h("p.bar.muted", `The list does not include ${missing.join(", ")}.`))
  })
  const step = (title, text, command) => card(title, body(h("p.muted", text), snippet(`mainstem backup ${command}`)))
  return [
    heading("Backups", "A backup from any node covers all streams."),
    card("Last backup of each node", list),
    step("Create a backup", "LOCATION is a directory, or a URL such as s3://BUCKET/mainstem.",
      `create LOCATION --url ${activeOrigin} --token "$ADMIN_TOKEN"`),
    card("Archived data stays in the bucket", body(h("p.muted", archived, " With tiered storage, a backup contains the " +
      "local data and only refers to the archived data. A restore needs the bucket too. To survive its loss, copy it " +
      "after each backup."), snippet("mainstem tier copy FROM TO"))),
    h("div.columns", step("Verify", "The command reads every byte and names damaged files.", "verify LOCATION"),
      step("Restore", "The command creates the data directory of a new cluster.",
        "restore LOCATION \\\n  --data-dir DIRECTORY --node-id NAME")),
  ]
}
