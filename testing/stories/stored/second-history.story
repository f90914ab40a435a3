# A rolled-back founder continues the ledger of its partner. Once it abandons that partner, the
# partner reports the second history, and rejoins with its readings but without its payment,
# and with the keys from before its renewal. The copy also gets a stream whose only batch the
# undone key has signed.
invite site=acme company=bolt
copy_folder site=acme signal=TERM waiting=no
pay site=bolt id=invoice-1 to=acme by=bolt
roll_back site=acme partners=there downtime=20
back_up site=acme by=acme waiting=no
pay site=bolt id=invoice-2 to=acme by=bolt
renew site=bolt authority=new
add_device site=bolt device=truck kind=private
share site=bolt device=truck since=ever with=acme
send site=bolt device=truck stream=air degrees=-18 form=http
link site=bolt name=guest1 device=truck since=ever until=never by=bolt
stop site=bolt signal=TERM
restore site=acme machine=same partners=abandoned
pay site=acme id=invoice-1 to=visitor by=acme
start site=bolt
rejoin site=bolt
pay_again site=bolt id=invoice-2 by=bolt
send site=bolt device=truck stream=wall degrees=-18 form=http
