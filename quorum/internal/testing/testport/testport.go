package testport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
)

// Each process reserves one block of ports below the kernel's ephemeral range.
const (
	first, end = 24000, 32000
	blockSize  = 1000
)

var (
	handedOut atomic.Int32
	// claim reserves a block for this process by listening on the block's first port until the process
	// ends. Other test processes then skip that block.
	claim = sync.OnceValues(func() (net.Listener, error) {
		for port := first; port < end; port += blockSize {
			if l, err := listen(context.Background(), port); err == nil {
				return l, nil
			}
		}
		return nil, errors.New("other tests hold all blocks of ports")
	})
)

// Listen works like net.ListenConfig.Listen, but for 127.0.0.1:0 it uses the next port of this
// process's block.
func Listen(ctx context.Context, network, address string) (net.Listener, error) {
	if address != "127.0.0.1:0" {
		return new(net.ListenConfig).Listen(ctx, network, address)
	}
	block, err := claim()
	if err != nil {
		return nil, err
	}
	base := block.Addr().(*net.TCPAddr).Port
	for range blockSize {
		if l, err := listen(ctx, base+1+int(handedOut.Add(1))%(blockSize-1)); err == nil {
			return l, nil
		}
	}
	return nil, fmt.Errorf("no port from %d to %d is free", base, base+blockSize)
}

func listen(ctx context.Context, port int) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", port))
}
