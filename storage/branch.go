package storage

// BranchedAt returns the last number that was allocated before the last recovery or restore, or 0
// if there was none. See stream.Branch.
func (e *Engine) BranchedAt() (number uint64, err error) {
	_, err = e.getNumbers("read the number of the last recovery", []byte{prefixBranch}, &number)
	return number, err
}

// SetBranchedAt stores the result of Engine.BranchedAt.
func (b *Batch) SetBranchedAt(number uint64) {
	b.put([]byte{prefixBranch}, appendNumbers(nil, number))
}

// BranchKey returns a key that exists only in the database of a restored or recovered cluster.
func BranchKey() []byte { return []byte{prefixBranch} }
