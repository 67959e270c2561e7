import { handler as h } from "../../../handler"

export { h as GET, h as POST, h as PUT, h as PATCH, h as DELETE }
