import { book } from "./accounts.mjs"

const [account, amount, id, to] = process.argv.slice(2)
console.log((await book(account, Number(amount), id, { to })) ? "booked" : "refused")
