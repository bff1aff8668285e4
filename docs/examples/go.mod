module shop

go 1.22

require (
	github.com/felixge/httpsnoop v1.0.4
	hourmark v0.0.0
)

replace hourmark => ../clients/background
