package write

const MaxSharedBytes = maxSharedBytes
