// @ts-check
// The dialog that deletes or erases a folder.
import { getJSON } from "./api.js"
import { confirmByName, displayName, fill, h, refill, sleep } from "./dom.js"
import { bytes, count, number } from "./format.js"

const PREVIEW_PAGES_MAX = 10
const BLOCK_SECONDS = 3600

/**
 * deletePages repeats the request for each page, until proceed returns false.
 * @param {object} query @param {(sum: Deletion) => boolean} proceed
 */
async function deletePages(query, proceed) {
  /** @type {Deletion} */
  const sum = { deleted: 0, size_bytes: 0, with_forks: 0 }
  do {
    const page = await getJSON(`/v1/streams?${new URLSearchParams({ ...query, after: sum.next ?? "" })}`,
      { method: "DELETE", timeout: 60_000 })
    Object.assign(sum, { deleted: sum.deleted + page.deleted, size_bytes: sum.size_bytes + page.size_bytes,
      with_forks: sum.with_forks + page.with_forks, next: page.next, erase_id: page.erase_id })
  } while (proceed(sum) && sum.next)
  return sum
}

/** @param {string} prefix */
function preview(prefix) {
  let pages = 0
  return deletePages({ prefix, dry_run: true }, () => ++pages < PREVIEW_PAGES_MAX)
}

/** @param {Deletion} sum */
const amount = (sum) => `${count(sum.deleted, "stream")} (${bytes(sum.size_bytes)})`
/** @param {Deletion} sum */
const forks = (sum) => sum.with_forks > 0 &&
  ` Forks keep the data of ${count(sum.with_forks, "stream")}, unless you erase the folder.`

/** @param {string} prefix @param {() => unknown} deleted is called when the streams are gone */
export async function deleteFolder(prefix, deleted) {
  const found = await preview(prefix), status = h("div.stack", { role: "status" })
  const effect = [`This deletes ${found.next ? "more than " : ""}${amount(found)} in the folder and its subfolders.`,
    " You cannot undo it.", forks(found)]
  const option = h("label.check", h("input", { type: "checkbox", name: "erase" }), "Erase the data", h("small",
    "The bytes also leave forks, the disks and the tier. Earlier backups still contain them."))
  const blockOption = h("label.check", h("input", { type: "checkbox", name: "block" }), "Block the folder for an hour",
    h("small", "It takes no new streams, so requests that are on their way leave nothing behind."))
  const dialog = confirmByName("Delete folder", displayName(prefix), effect, async (/** @type {Record<string, string>} */ { erase, block }) => {
    /** @param {Deletion} sum */
    const showProgress = (sum) => {
      const isKnown = !found.next && sum.deleted <= found.deleted
      refill(status, h("progress", { "aria-label": "Deleted streams", max: found.deleted, value: isKnown && sum.deleted }),
        h("p", `Deleted ${number(sum.deleted)}${isKnown ? ` of ${number(found.deleted)}` : ""}. Cancel keeps the rest.`))
      return dialog.open
    }
    showProgress({ ...found, deleted: 0 })
    const query = { prefix, ...(erase && { erase: true }), ...(block && { block: BLOCK_SECONDS }) }
    const sum = await deletePages(query, showProgress)
    deleted()
    // A fork in the folder no longer keeps data, so only a new dry run has the final number.
    const kept = !erase && sum.with_forks > 0 && forks(await preview(prefix).catch(() => sum))
    fill(status)
    fill(dialog, h("div.stack", h("h2", `Deleted ${displayName(prefix)}`), h("p", `Deleted ${amount(sum)}.`, kept), status,
      h("div.row", h("button.primary", { onclick: () => dialog.close() }, "Done"))))
    dialog.querySelector("button").focus()
    if (sum.erase_id) watchErase(sum.erase_id, status, dialog)
    return true
  }, h("div.stack", option, blockOption), status)
}

/** @param {number} id @param {Element} status @param {HTMLDialogElement} dialog */
async function watchErase(id, status, dialog) {
  for (; dialog.open; await sleep(1000)) {
    try {
      /** @type {EraseStatus} */
      const { complete, members, tier_complete, holds } = await getJSON(`/v1/streams?erase_id=${id}`)
      const open = members.filter((m) => !m.complete).map((m) => m.node_id + (m.reachable ? "" : " (unreachable)"))
      refill(status, complete ? h("p.banner.ok", "The erase is complete on all nodes.") : h("p.banner.warning",
        `Erase ${id} waits for ${[...open, ...(tier_complete ? [] : ["the tier"])].join(", ")}. It continues if you leave.`),
      h("p.muted", "Backups from before the erase still contain the data.",
        holds.length > 0 && ` These holds of backups keep it in the tier: ${holds.join(", ")}.`))
      if (complete) return
    } catch (error) {
      refill(status, h("p.banner.critical", /** @type {Error} */ (error).message))
    }
  }
}
