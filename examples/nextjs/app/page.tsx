import { cookies } from "next/headers"
import { redirect } from "next/navigation"
import { Chat, Sidebar } from "./chat"

// This login asks for no password. Replace it with that of your provider.
async function signIn(form: FormData) {
  "use server"
  const jar = await cookies()
  jar.set("user", form.get("name") as string, { httpOnly: true, sameSite: "lax" })
}

export default async function Page(props: { searchParams: Promise<{ id?: string }> }) {
  const id = (await props.searchParams).id || redirect(`/?id=${crypto.randomUUID()}`)
  const user = (await cookies()).get("user")?.value
  if (user) return <><Sidebar user={user} /><Chat id={id} user={user} /></>
  return <form action={signIn}>
    <input name="name" aria-label="Name" pattern="\w{1,64}" required />
    <button>Sign in</button>
  </form>
}
