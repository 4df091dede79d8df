package client

// tooDense reports whether a JSON text has more list entries than a genuine response of that size can
// have. It protects the caller's memory from a hostile member: an entry such as `{}` takes three bytes
// in the text, but over a hundred when decoded.
func tooDense(text []byte) bool {
	const freeEntries, entryBytesMin, depthMax = 512, 24, 64
	entries := 0
	var open []byte // the brackets that enclose the current position
	for i := 0; i < len(text); i++ {
		switch c := text[i]; c {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '[', '{':
			open = append(open, c)
			if len(open) > depthMax {
				return true
			}
		case ']', '}':
			open = open[:max(len(open)-1, 0)]
		case ',':
			if len(open) > 0 && open[len(open)-1] == '[' {
				entries++
			}
		}
	}
	return entries > freeEntries+len(text)/entryBytesMin
}
