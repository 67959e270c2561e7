package raftlog

// EndSegment returns the index up to which entries must be deleted, so that no file has an entry up to
// index. ok is false while the newest segment has such an entry. This segment then ends with the next write.
func (l *Log) EndSegment(index uint64) (end uint64, ok bool) {
	state, _ := l.meta.Load("") // never fails
	end = index
	for _, s := range state.Segments {
		if s.BaseIndex > index {
			break
		}
		if s.SealTime.IsZero() {
			l.files.sealBefore.Store(s.ID + 1)
			return 0, false
		}
		end = max(end, s.MaxIndex)
	}
	return end, true
}
