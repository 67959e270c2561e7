// The only way from the tests in public to the times of the package.
export { renewMs } from "../src/live-reads.ts"
export { patienceMs } from "../src/times.ts"
