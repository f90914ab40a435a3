//! The selling side: offers streams of readings, serves buyers, and claims their payments.

mod claims;
mod listing;
mod lost_chunks;
mod offer_keeper;
mod restart;
mod sale;
mod sale_settings;
mod service;
mod settlement;
mod signers;
mod sockets;
mod web;

pub use self::{
    claims::{ClaimResult, claim, close},
    lost_chunks::{EndSearch, LostChunks},
    restart::SaleStart,
    sale::StreamSale,
    sale_settings::{NetPrice, SaleDetails, SaleSettings, SaleStore},
    service::{
        ChunkSealerError, STREAM_BATCHES_MAX, SellerPort, SellerRouter, SellerService,
        SellerServiceError, SellerServiceEvent, SellerServiceSettings, SellerSession,
        ServiceOptions, SharedStore, copy_without_erased,
    },
    settlement::{Lapse, LapseReceiver, settle_channels},
    sockets::SellerSite,
    web::BuyerRoutes,
};
