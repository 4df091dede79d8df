package server

import "time"

// followEvery is how often a member rereads the files that can change while it runs.
const followEvery = time.Second

// followFile calls read now, and then periodically until the member stops. An error is logged once and
// otherwise ignored, because a missing or invalid file must not take down a voter.
func (p *process) followFile(file string, read func() error) {
	logged := ""
	try := func() {
		if err := read(); err == nil {
			logged = ""
		} else if logged != err.Error() {
			logged = err.Error()
			p.Log.Warn("Kept the current settings because their file cannot be used", "file", file, "err", err)
		}
	}
	try()
	p.workers.Go(func() {
		for tick := time.Tick(followEvery); ; try() {
			select {
			case <-tick:
			case <-p.done:
				return
			}
		}
	})
}
