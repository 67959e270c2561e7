import { notify } from "./notify.mjs"

const [user, id, text] = process.argv.slice(2)
await notify(user, id, text)
