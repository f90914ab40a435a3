# One ticket each leads to four validators, although one is killed as the last joins. They go on
# without the founder, stop without a second one, and continue afterwards. Then the founder leaves
# for good, and a further company joins.
invite site=acme company=bolt
invite site=acme company=cargo
invite site=bolt company=dairy
add_validator site=acme company=bolt
add_validator site=acme company=cargo
crash_during_change site=acme company=dairy
stop site=acme signal=KILL
pay site=dairy id=invoice-1 to=cargo by=dairy
cut_off site=dairy
pay site=bolt id=invoice-1 to=cargo by=bolt
doctor site=bolt
reconnect site=dairy
invite site=cargo company=eshop
replace_validator site=bolt company=acme with=eshop
unlink site=bolt company=acme
unlink site=cargo company=acme
pay site=eshop id=invoice-1 to=bolt by=eshop
