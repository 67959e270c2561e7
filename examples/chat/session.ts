/** The response of /api/session. `model` is null for the scripted model. */
export interface Session {
  user: string
  name: string
  model: string | null
  canRestart: boolean
}
