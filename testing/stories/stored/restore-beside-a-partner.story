# Only the partner's ledger has the payment, the link and the offer. The payment stays, the share
# waits for the confirmation, the link has ended for good, and the owner is told of the offer.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
share site=acme device=truck since=now with=bolt
send site=acme device=truck stream=air degrees=-18 form=http
back_up site=acme by=acme waiting=no
send site=acme device=truck stream=air degrees=-18 form=http
link site=acme name=guest1 device=truck since=ever until=never by=acme
sell site=acme device=truck by=acme
pay site=acme id=invoice-1 to=bolt by=acme
stop site=bolt signal=KILL
restore site=acme machine=new partners=awaited
send site=acme device=truck stream=air degrees=-4 form=mqtt
start site=bolt
pay site=acme id=invoice-2 to=bolt by=acme
read site=acme stream=truck/air
confirm site=acme
read site=acme stream=truck/air
unlink site=acme company=bolt
