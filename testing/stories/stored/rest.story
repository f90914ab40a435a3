# Sites at rest have an old ledger time. A share, a sale, a payment and a report work at once.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-18 form=http
share site=acme device=truck since=ever with=bolt
sell site=acme device=truck by=acme
idle
send site=acme device=truck stream=air degrees=-4 form=mqtt
watch_share site=acme share=truck:bolt
idle
buy site=acme stream=truck/air by=visitor
pay site=bolt id=invoice-1 to=acme by=bolt
idle
doctor site=bolt
report site=acme stream=truck/air hours=1 length=0 witness=bolt by=acme
