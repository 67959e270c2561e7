import { chats } from "../../../../chats"

type Route = { params: Promise<{ id: string }> }

export const GET = async (_: Request, route: Route) => chats.resume((await route.params).id, { ended: true })
export const DELETE = async (_: Request, route: Route) => chats.stop((await route.params).id)
