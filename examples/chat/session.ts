/** The response of /api/session. `model` is null for the scripted model. */
export interface Session {
  user: string
  name: string
  model: string | null
  canRestart: boolean
}

/** In this header, a page names the `user` of the session that it shows. */
export const userHeader = "Page-User"
