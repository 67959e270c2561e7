package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"mainstem/internal/durable"
	"mainstem/internal/textfile"
)

// transfer is the content of the --resume file of `stream append`. All fields except Seq and
// Position must be equal in the next run. Otherwise the command would split the input differently,
// and the server could not recognise repeated appends.
type transfer struct {
	Stream     string `json:"stream"`
	File       string `json:"file"`
	Size       int64  `json:"size"`
	BatchBytes int64  `json:"batch_bytes"`
	Lines      bool   `json:"lines"`
	Epoch      uint64 `json:"epoch"`
	Seq        uint64 `json:"seq"`      // of the next append
	Position   int64  `json:"position"` // of the next append in the input
}

// loadTransfer returns the transfer that a file contains. It returns start if there is no file.
func loadTransfer(path string, start transfer) (transfer, error) {
	if path == "" {
		return start, nil
	}
	content, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return start, nil
	}
	if err != nil {
		return start, err
	}
	var file struct {
		transfer
		Chunk int64 `json:"chunk"` // BatchBytes in a file of the first version
	}
	if err := cmp.Or(textfile.CheckJSON(content), json.Unmarshal(content, &file)); err != nil {
		return start, fmt.Errorf("--resume %s: %w", path, err)
	}
	saved := file.transfer
	saved.BatchBytes = cmp.Or(saved.BatchBytes, file.Chunk)
	begin := saved
	begin.Seq, begin.Position = 0, 0
	if begin != start {
		return start, fmt.Errorf("--resume %s belongs to another transfer, or the input has changed: stream %s, "+
			"file %s of %d bytes, batch size %d, lines %v, epoch %d; "+
			"use the same values, or another file and a higher --epoch, which appends the whole input and so repeats any part that is stored",
			path, saved.Stream, saved.File, saved.Size, saved.BatchBytes, saved.Lines, saved.Epoch)
	}
	return saved, nil
}

// save writes the transfer to a file. After a crash, the file contains this transfer or the
// previous one.
func (t transfer) save(path string) error {
	if path == "" {
		return nil
	}
	content, err := json.Marshal(t)
	if err != nil {
		return err
	}
	return durable.Replace(path, content)
}

func removeTransfer(path string) error {
	if path == "" {
		return nil
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) { // An empty input creates no file.
		return err
	}
	return nil
}
