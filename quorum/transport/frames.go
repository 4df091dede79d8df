package transport

import (
	"math/bits"
	"sync"
)

// Frames that carry records are most of a busy member's allocations, so their buffers are pooled.
const (
	smallestPooled = 4 << 10
	largestPooled  = 2 << 20
)

// pools hold *[]byte, one pool for each class of sizes.
var pools [64]sync.Pool

// classOf returns the index in pools for a frame size, and the capacity of that pool's buffers. There
// are four classes per power of two, so the capacity exceeds the size by less than a quarter.
func classOf(size int) (class, capacity int) {
	shift := bits.Len(uint(size-1)) - 3
	quarters := (size-1)>>shift + 1 // the capacity in units of 1<<shift bytes: 5 to 8
	return 4*(shift-9) + quarters - 5, quarters << shift
}

// newFrame returns a buffer, which may still contain the bytes of an earlier frame.
func newFrame(size int) []byte {
	if size < smallestPooled || size > largestPooled {
		return make([]byte, size)
	}
	class, capacity := classOf(size)
	if frame, ok := pools[class].Get().(*[]byte); ok {
		return (*frame)[:size]
	}
	return make([]byte, size, capacity)
}

// recycle returns a buffer from newFrame to its pool. Nothing may refer to it afterwards.
func recycle(frame []byte) {
	if len(frame) < smallestPooled || len(frame) > largestPooled {
		return
	}
	if class, capacity := classOf(len(frame)); cap(frame) == capacity {
		pools[class].Put(new(frame))
	}
}

// Recycle releases the buffer of Records. Call it at most once, when nothing refers to the records any
// more.
func (r Reply) Recycle() { recycle(r.frame) }

// Recycle releases the buffer of Frame. Call it at most once, when nothing refers to the frame any
// more.
func (in *Inbound) Recycle() { recycle(in.Frame) }
