export default function Layout({ children }: React.PropsWithChildren) {
  return <html lang="en"><body style={{ display: "flex" }}>{children}</body></html>
}
