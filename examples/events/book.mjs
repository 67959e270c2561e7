import { book } from "./accounts.mjs"

const [account, amount, id] = process.argv.slice(2)
console.log((await book(account, Number(amount), id)) ? "booked" : "refused")
