// The hooks of React for one component, which renders at once after each change.
interface Slot {
  deps?: unknown[] | undefined
  value?: unknown
  cleanUp?: unknown
}

let current: { slots: Slot[]; index: number; effects: (() => void)[]; render: () => void }

export function mount<P, R>(component: (props: P) => R, first: P) {
  let props = first
  const render = (next = props) => {
    props = next
    current = Object.assign(own, { index: 0 })
    page.result = component(props)
    for (const effect of own.effects.splice(0)) effect()
  }
  const own: typeof current = { slots: [], index: 0, effects: [], render }
  const page = { result: undefined as R, render, unmount: () => own.slots.forEach(cleanUp) }
  render()
  return page
}

export function useMemo<T>(create: () => T, deps: unknown[]): T {
  const { slot, hasChanged } = nextSlot(deps)
  return (hasChanged ? (slot.value = create()) : slot.value) as T
}

export function useEffect(effect: () => unknown, deps?: unknown[]): void {
  const { slot, hasChanged } = nextSlot(deps)
  if (hasChanged) current.effects.push(() => (cleanUp(slot), (slot.cleanUp = effect())))
}

export function useSyncExternalStore<T>(subscribe: (onChange: () => void) => () => void, read: () => T): T {
  const { render } = current
  useEffect(() => subscribe(() => render()), [subscribe])
  return read()
}

export function useRef<T>(value: T): { current: T } {
  return useMemo(() => ({ current: value }), [])
}

export function useState<T>(): [T | undefined, (value: T) => void] {
  const [{ render }, ref] = [current, useRef<T | undefined>(undefined)]
  return [ref.current, (value) => ((ref.current = value), render())]
}

function nextSlot(deps: unknown[] | undefined) {
  const slot = (current.slots[current.index++] ??= {})
  const hasChanged = !deps || !slot.deps || deps.some((value, i) => value !== slot.deps![i])
  slot.deps = deps
  return { slot, hasChanged }
}

function cleanUp({ cleanUp }: Slot): void {
  if (typeof cleanUp === "function") (cleanUp as () => void)()
}
