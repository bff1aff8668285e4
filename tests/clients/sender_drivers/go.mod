module driver

go 1.20

require hourmark v0.0.0

replace hourmark => ../../../docs/clients/background
