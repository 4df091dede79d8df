package storage

import (
	"io"
	"sort"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// This file leaves the control batches out of Records, without copying a Section into memory.

// span is a range of bytes, from the start of some Records.
type span struct{ start, end int64 }

// controlSpans returns where the control batches of raw are. raw must be validated.
func controlSpans(raw []byte) (spans []span) {
	at := int64(0)
	for h, err := range record.Headers(raw) {
		if err != nil {
			break
		}
		end := at + int64(h.Size)
		switch last := len(spans) - 1; {
		case !h.IsControl():
		case last >= 0 && spans[last].end == at:
			spans[last].end = end
		default:
			spans = append(spans, span{start: at, end: end})
		}
		at = end
	}
	return spans
}

// WithoutControl returns the result of Find or FindFrom without its control batches. It replaces r, which
// must not be used or closed afterwards.
func (r Records) WithoutControl() Records {
	if len(r.control) == 0 {
		return r
	}
	if r.Section == nil {
		return Records{Bytes: record.DropControl(r.Bytes), HasRecord: r.HasRecord}
	}

	file, offset, size := r.Section.Outer()
	kept := &joinedParts{file: file}
	at := int64(0)
	for _, control := range r.control {
		kept.add(offset+at, control.start-at)
		at = control.end
	}
	kept.add(offset+at, size-at)

	reader := io.NewSectionReader(kept, 0, kept.size)
	if len(kept.parts) == 1 { // the kernel can still send it
		reader = io.NewSectionReader(file, kept.parts[0].position, kept.size)
	}
	return Records{Section: &Section{SectionReader: reader, file: r.Section.file}, HasRecord: r.HasRecord}
}

// joinedParts reads parts of a file as if nothing were between them.
type joinedParts struct {
	file  io.ReaderAt
	parts []filePart
	size  int64
}

type filePart struct {
	span           // among the joined parts
	position int64 // in the file
}

func (j *joinedParts) add(position, size int64) {
	if size > 0 {
		j.parts = append(j.parts, filePart{span: span{start: j.size, end: j.size + size}, position: position})
		j.size += size
	}
}

// ReadAt implements io.ReaderAt.
func (j *joinedParts) ReadAt(p []byte, at int64) (total int, err error) {
	first := sort.Search(len(j.parts), func(i int) bool { return j.parts[i].end > at })
	for _, part := range j.parts[first:] {
		length := min(int64(len(p)), part.end-at)
		n, err := j.file.ReadAt(p[:length], part.position+(at-part.start))
		total += n
		if int64(n) < length {
			return total, err
		}
		p = p[n:]
		at += length
		if len(p) == 0 {
			return total, nil
		}
	}
	return total, io.EOF
}
