module zetcd

go 1.27.0

require (
	github.com/tinylib/msgp v1.6.5
	golang.org/x/crypto v0.62.0
)

require (
	github.com/philhofer/fwd v1.2.1 // indirect
	golang.org/x/sys v0.51.0 // indirect
)
