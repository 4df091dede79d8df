package transport

import "testing"

func TestEachClassOfFramesHasOneCapacityThatFits(t *testing.T) {
	var capacities [len(pools)]int
	for size := smallestPooled; size <= largestPooled; size++ {
		class, capacity := classOf(size)
		if other := capacities[class]; capacity < size || capacity > size+size/4 || other != 0 && other != capacity {
			t.Fatalf("%d bytes get %d, in class %d of %d", size, capacity, class, other)
		}
		capacities[class] = capacity
	}
}
