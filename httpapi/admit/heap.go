package admit

// heapItem is an element of an indexedHeap.
type heapItem[T any] interface {
	precedes(other T) bool
	setIndex(i int) // -1 after its removal
}

// indexedHeap implements heap.Interface for elements that need their index for heap.Fix and heap.Remove.
type indexedHeap[T heapItem[T]] []T

func (q indexedHeap[T]) Len() int           { return len(q) }
func (q indexedHeap[T]) Less(i, j int) bool { return q[i].precedes(q[j]) }

func (q indexedHeap[T]) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].setIndex(i)
	q[j].setIndex(j)
}

func (q *indexedHeap[T]) Push(x any) {
	item := x.(T)
	item.setIndex(len(*q))
	*q = append(*q, item)
}

func (q *indexedHeap[T]) Pop() any {
	last := len(*q) - 1
	item := (*q)[last]
	item.setIndex(-1)
	clear((*q)[last:])
	*q = (*q)[:last]
	return item
}
