# Four validators go on without the founder, stop without a second one, and continue afterwards.
invite site=acme company=bolt
invite site=acme company=cargo
invite site=acme company=dairy
add_validator site=acme company=bolt
add_validator site=acme company=cargo tickets=pairwise
add_validator site=acme company=dairy tickets=pairwise
stop site=acme signal=KILL
pay site=bolt id=invoice-1 to=cargo by=bolt
cut_off site=dairy
pay site=bolt id=invoice-2 to=cargo by=bolt
doctor site=bolt
start site=acme
reconnect site=dairy
remove_validator site=bolt company=acme
