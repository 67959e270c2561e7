/** The page repeats its requests by itself. The button does it at once. */
export function Reconnecting({ onRetry }: { onRetry: () => void }) {
  return (
    <p class="reconnecting" role="status">
      Reconnecting… <button onClick={onRetry}>Try again</button>
    </p>
  )
}
